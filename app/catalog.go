package app

import "time"

// A CatalogSource is the Git repository from which the brain reads a catalogue.
type CatalogSource struct {
	URL    string `json:"url"`                            // https://HOST/PATH; credentials in it are moved to Token
	Branch string `json:"branch,omitempty"`               // empty: the default branch
	Token  string `json:"token,omitempty" secret:"value"` // an access token, or USER:PASSWORD
	CA     string `json:"ca,omitempty"`                   // certificates (PEM) to trust besides the system's
}

// A Catalog is a collection of templates that an admin has added. The brain has a copy of them.
type Catalog struct {
	Name      string    `json:"name"`
	URL       string    `json:"url,omitempty"`    // of its repository, without credentials; empty: it was uploaded
	Commit    string    `json:"commit,omitempty"` // the full hash
	Templates int       `json:"templates"`        // how many it has
	UpdatedAt time.Time `json:"updated_at"`       // when it was last fetched or uploaded
}

// A Template describes an entry of a catalogue: a Compose file with generated variables.
type Template struct {
	Name        string   `json:"name"`                  // unique in its catalogue
	Catalog     string   `json:"catalog"`               // the catalogue's name
	Title       string   `json:"title,omitempty"`       // the name of the software
	Version     string   `json:"version,omitempty"`     // of the software
	Description string   `json:"description,omitempty"` // one line
	Website     string   `json:"website,omitempty"`     // an HTTPS URL
	Tags        []string `json:"tags,omitempty"`        // keywords for searches
}

// FullName returns CATALOG/NAME, which is unique in the cluster.
func (t Template) FullName() string { return t.Catalog + "/" + t.Name }

// TemplateDetails are what a Template becomes in a project. They contain no generated values.
type TemplateDetails struct {
	Template

	Project      string            `json:"project"`                // for which the files were made
	Instructions string            `json:"instructions,omitempty"` // from the template's author, in Markdown
	Files        map[string]string `json:"files,omitempty"`        // contents by relative path, such as compose.yaml
	Images       []string          `json:"images,omitempty"`       // as the Compose file names them
	Variables    []string          `json:"variables,omitempty"`    // the sorted names of the variables that the project gets
	URLs         []string          `json:"urls,omitempty"`         // of the routes
	Notes        []string          `json:"notes,omitempty"`        // what the user should know about the conversion
	Problem      string            `json:"problem,omitempty"`      // why it can't be converted; a dry run finds other obstacles
}

// A TemplateRequest deploys a template as a new project.
type TemplateRequest struct {
	Template  string            `json:"template"`                           // NAME, or CATALOG/NAME
	Project   string            `json:"project"`                            // it must have no apps
	Host      string            `json:"host,omitempty"`                     // of the first route; empty: SERVICE-PROJECT.DOMAIN
	Variables map[string]string `json:"variables,omitempty" secret:"value"` // values to use in place of the template's
}

// A TemplateDeploy is the result of a TemplateRequest.
type TemplateDeploy struct {
	Template TemplateDetails `json:"template"`        // with the files that are deployed
	Plan     DeployPlan      `json:"plan"`            // never has an error, since the request would have failed
	Deploy   Release         `json:"deploy,omitzero"` // goes on in the background; zero in a dry run
}
