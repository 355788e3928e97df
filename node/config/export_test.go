package config

// Exported for tests.
var CleanID = cleanID
