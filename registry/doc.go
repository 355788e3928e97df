// Package registry is the brain's OCI image registry. It stores the images that users push, and is a pull-through cache
// for all other registries: a layer is downloaded once, however many cells need the layer, and instances can start
// while the other registry is down. Resolve turns an image name into a digest, once per app, so that all of the app's
// instances run the same image.
//
// Cells pull only from here, authenticated by their certificate. How to reach other registries, and with which
// credentials, is known to this package alone.
//
// Everything in the registry has an owner, and knowing a digest grants nothing: access.go decides who may use a
// repository, grants.go who gets an image from the cache, and files.go keeps the config files of projects apart.
//
// A Storage holds the images on a brain's disk, and a Registry serves these images during a term of the leader. The
// names of pushed and built images are in the store (catalog.go). With several brains, their blobs are on a second
// brain before the image gets a name (leader.go), and soon afterwards on all (standby.go).
//
// Start reading at Registry.ServeHTTP (serve.go). A missing layer is then handled by download.go, sources.go (which
// registry or mirror to ask, as which user) and repo_client.go (the connection); blob_commit.go stores the layer.
// Prune, in gc.go, deletes unused images.
package registry
