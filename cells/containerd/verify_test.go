package containerd_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"lattice/cells"
	"lattice/test/tier"
)

// A rawRegistry serves any content without checking it, by the last part of the path.
type rawRegistry map[string][]byte

func (r rawRegistry) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	data, ok := r[path.Base(req.URL.Path)]
	if !ok {
		http.NotFound(w, req)
		return
	}

	var about struct{ MediaType string }
	_ = json.Unmarshal(data, &about) // layers aren't JSON
	w.Header().Set("Content-Type", about.MediaType)
	w.Header().Set("Content-Length", fmt.Sprint(len(data)))
	w.Write(data)
}

func (r rawRegistry) add(kind types.MediaType, data []byte) v1.Descriptor {
	sum, size, _ := v1.SHA256(bytes.NewReader(data))
	r[sum.String()] = data
	return v1.Descriptor{MediaType: kind, Digest: sum, Size: size}
}

func (r rawRegistry) config(diffIDs ...v1.Hash) v1.Descriptor {
	c := v1.ConfigFile{OS: "linux", Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers", DiffIDs: diffIDs}}
	return r.add(types.OCIConfigJSON, must(json.Marshal(c)))
}

func (r rawRegistry) manifest(config v1.Descriptor, layers ...v1.Descriptor) v1.Descriptor {
	m := v1.Manifest{SchemaVersion: 2, MediaType: types.OCIManifestSchema1, Config: config, Layers: layers}
	return r.add(m.MediaType, must(json.Marshal(m)))
}

// serve returns the name of the image with a manifest.
func (r rawRegistry) serve(t *testing.T, manifest v1.Descriptor) string {
	s := httptest.NewServer(r)
	t.Cleanup(s.Close)
	return strings.TrimPrefix(s.URL, "http://") + "/web@" + manifest.Digest.String()
}

// An image gets nothing of another one on the cell by naming its digests, but can share layers that it really has.
func TestImageMustHaveWhatItNames(t *testing.T) {
	tier.Integration(t)
	bank := rawRegistry{}
	var layers []v1.Descriptor
	var diffIDs []v1.Hash
	var plain [][]byte

	for range 2 {
		l := must(random.Layer(1000, types.OCILayer))
		layers = append(layers, bank.add(types.OCILayer, must(io.ReadAll(must(l.Compressed())))))
		diffIDs = append(diffIDs, must(l.DiffID()))
		plain = append(plain, must(io.ReadAll(must(l.Uncompressed()))))
	}

	private := bank.manifest(bank.config(diffIDs...), layers...)
	r := open(t, config(t))
	if _, err := r.Pull(t.Context(), bank.serve(t, private), nil); err != nil {
		t.Fatal(err)
	}

	inner := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the cell requests a layer's URL") }))
	defer inner.Close()
	junk := func(shop rawRegistry) v1.Descriptor { return shop.add(types.OCIUncompressedLayer, make([]byte, 1024)) }

	for _, tt := range []struct {
		name, want string // part of the error; empty: none
		image      func(shop rawRegistry) v1.Descriptor
	}{
		{"the digest of a layer", "doesn't have", func(shop rawRegistry) v1.Descriptor {
			return shop.manifest(shop.config(diffIDs[0]), layers[0])
		}},
		{"the digest of a configuration", "doesn't have", func(shop rawRegistry) v1.Descriptor {
			return shop.manifest(bank.config(diffIDs...), junk(shop), junk(shop))
		}},
		{"the digest of a manifest", "doesn't have", func(shop rawRegistry) v1.Descriptor {
			index := v1.IndexManifest{SchemaVersion: 2, MediaType: types.OCIImageIndex, Manifests: []v1.Descriptor{private}}
			return shop.add(index.MediaType, must(json.Marshal(index)))
		}},
		{"a diff ID", "match the image", func(shop rawRegistry) v1.Descriptor {
			return shop.manifest(shop.config(diffIDs[0]), junk(shop))
		}},
		{"diff IDs without layers", "layers", func(shop rawRegistry) v1.Descriptor {
			return shop.manifest(shop.config(diffIDs...))
		}},
		{"the text of a chain ID", "not a tar archive", func(shop rawRegistry) v1.Descriptor {
			text := shop.add(types.OCIUncompressedLayer, fmt.Append(nil, diffIDs[0], " ", diffIDs[1]))
			return shop.manifest(shop.config(text.Digest), text)
		}},
		{"a layer at a URL", "no such image", func(shop rawRegistry) v1.Descriptor {
			l := rawRegistry{}.add(types.OCILayer, []byte("marker"))
			l.URLs = []string{inner.URL}
			return shop.manifest(shop.config(l.Digest), l)
		}},
		{"a huge configuration", "more than 16 MiB", func(shop rawRegistry) v1.Descriptor {
			c := shop.config()
			c.Size = 1 << 30
			return shop.manifest(c)
		}},
		{"the same layer", "", func(shop rawRegistry) v1.Descriptor {
			return shop.manifest(shop.config(diffIDs[0]), shop.add(types.OCILayer, bank[layers[0].Digest.String()]))
		}},
		{"the same layers without compression", "", func(shop rawRegistry) v1.Descriptor {
			kind := types.OCIUncompressedLayer
			return shop.manifest(shop.config(diffIDs...), shop.add(kind, plain[0]), shop.add(kind, plain[1]))
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			shop := rawRegistry{}
			name := shop.serve(t, tt.image(shop))
			for range 2 { // the second time, the cell has what the first has left
				_, err := r.Pull(t.Context(), name, nil)
				if (tt.want == "" && err != nil) || (tt.want != "" && (!errors.Is(err, cells.ErrImage) || !strings.Contains(err.Error(), tt.want))) {
					t.Errorf("got %v, want %q", err, tt.want)
				}
			}
		})
	}
}

func TestStalledRegistryHoldsUpNoOther(t *testing.T) {
	tier.Integration(t)
	images := rawRegistry{}
	l := must(random.Layer(1000, types.OCILayer))
	layer := images.add(types.OCILayer, must(io.ReadAll(must(l.Compressed()))))
	manifest := images.manifest(images.config(must(l.DiffID())), layer)
	stalled := make(chan struct{})
	reached := sync.OnceFunc(func() { close(stalled) })

	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if path.Base(req.URL.Path) == layer.Digest.String() {
			reached()
			<-req.Context().Done()
		}
		images.ServeHTTP(w, req)
	}))
	defer slow.Close()

	r := open(t, config(t))
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	var pull sync.WaitGroup
	defer pull.Wait()
	defer cancel()

	pull.Go(func() { r.Pull(ctx, slow.Listener.Addr().String()+"/web@"+manifest.Digest.String(), nil) })
	select {
	case <-stalled:
	case <-ctx.Done():
	}

	if _, err := r.Pull(ctx, images.serve(t, manifest), nil); err != nil {
		t.Error(err)
	}
}
