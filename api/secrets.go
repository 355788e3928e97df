package api

// SecretContent is the content of a secret, which only cells can retrieve.
type SecretContent struct {
	Content []byte `json:"content"` // in base64; at most app.MaxSecretBytes when decoded
}

// A SecretChange is the effect of setting a secret or a service.
type SecretChange struct {
	Changed bool     `json:"changed"` // false if the content was already the same
	Apps    []string `json:"apps"`    // the apps whose containers are replaced to get the new content
}
