package vcap

// In Cloud Foundry, apps that are pushed as source code run as the user vcap.
const (
	VCAPUser   = "vcap"
	VCAPHome   = "/home/vcap"
	VCAPAppDir = VCAPHome + "/app" // the app's files, working directory and HOME
	VCAPTmpDir = VCAPHome + "/tmp"
	VCAPLang   = "en_US.UTF-8"
)

// Env returns the variables, as NAME=value, that the images of such apps have.
func Env() []string {
	return []string{"HOME=" + VCAPAppDir, "PWD=" + VCAPAppDir, "TMPDIR=" + VCAPTmpDir, "USER=" + VCAPUser, "LANG=" + VCAPLang}
}

// ProfileShell returns a command that takes the same arguments as "bash -c", and first sources the profile scripts of
// buildpacks and of the app in the working directory. The command falls back to /bin/sh if bash is missing.
//
// Stored apps contain this command and are recognized by it: see formerPrefixes in package cloudfoundry before making
// changes.
func ProfileShell() []string {
	const script = `s=/bin/bash; [ -x $s ] || s=$(command -v bash) || s=/bin/sh; exec "$s" -c '` +
		`for f in /layers/*/*/profile.d/* ../profile.d/* .profile.d/* ./.profile; do if [ -f "$f" ]; then . "$f"; fi; done; ` +
		`exec "$0" -c "$@"' "$s" "$@"`
	return []string{"/bin/sh", "-c", script, "sh"}
}
