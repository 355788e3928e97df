package lab

import v1 "github.com/google/go-containerregistry/pkg/v1"

// BusyBoxImage returns an image with BusyBox alone. It serves HTTP on port 80, and logs nothing.
func BusyBoxImage() (v1.Image, error) {
	return hostImage{
		config:   v1.Config{Cmd: []string{"httpd", "-f"}, Env: []string{"PATH=/bin"}},
		programs: []string{"/bin/true"}, // ldd needs one
	}.build()
}
