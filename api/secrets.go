package api

// SecretContent is what a secret contains. Only cells receive it.
type SecretContent struct {
	Content []byte `json:"content"` // in base64; at most app.MaxSecretBytes when decoded
}

// A SecretChange is the effect of setting a secret or a service.
type SecretChange struct {
	Changed bool     `json:"changed"` // false: it had this content already
	Apps    []string `json:"apps"`    // their containers are replaced, so that they get the new content
}
