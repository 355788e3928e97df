package api

import "lattice/app"

// The headers with which Git servers prove knowledge of a webhook's secret.
const (
	GitHubSignatureHeader    = "X-Hub-Signature-256" // sha256= and the HMAC of the body, in hex
	BitbucketSignatureHeader = "X-Hub-Signature"     // the same; GitHub sends a weaker signature in it
	GiteaSignatureHeader     = "X-Gitea-Signature"   // the HMAC of the body, in hex
	GitLabTokenHeader        = "X-Gitlab-Token"      // the secret itself
)

// MaxWebhookBytes limits the body of a webhook to the largest size that GitHub sends.
const MaxWebhookBytes = 25 << 20

// A DeployUpload says what the files of UploadDeploy are deployed as.
type DeployUpload struct {
	Name    string // NAME or PROJECT/NAME
	Compose bool   // the files are a Compose project
	Reset   bool   // undo the settings that were made by hand

	Select    app.SelectionChange // its paths start at the top of the files
	LeaveData []string            // the directories and volumes whose data the services may go on without

	Checkout   app.Checkout // of the directory
	IgnoredEnv []string     // the names of the variables in the directory's .env, if that is left out

	Rehearse *bool // try the deploy on a fork first; nil: as the project's settings say

	// For a preview:
	Branch  string            // the deploy is refused unless the project is the preview of this branch
	Images  map[string]string // by service, or app without its project; they replace those in the files
	NoFiles bool              // only change the images of the apps that exist
}
