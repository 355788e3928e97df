package buildcontext

import (
	"fmt"

	"lattice/app"
)

// printStaging prints lines that people and scripts know from Cloud Foundry, if the build is for a Cloud Foundry
// client.
func printStaging(b app.Build, lines ...string) {
	for i := 0; b.CloudFoundry && i < len(lines); i++ {
		fmt.Println(lines[i])
	}
}

// PrintEnd prints the last lines of a build that has ended with err, which may be nil.
func PrintEnd(b app.Build, err error) {
	if err != nil {
		printStaging(b, "Staging failed")
		return
	}
	printStaging(b, "Exit status 0", "Uploading droplet...", "Uploaded droplet", "Uploading complete", "Staging complete")
}
