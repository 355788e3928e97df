package registry

import (
	"context"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"lattice/app"
)

const (
	maxCellsPerLayer   = 32                     // tracked for one layer
	maxTrackedLayers   = 20_000                 // whose cells are tracked
	maxPeers           = 3                      // named in one redirect
	delayAfterSend     = 300 * time.Millisecond // until a cell that was sent a layer can serve it
	delayAfterRedirect = 3 * time.Second        // the delay for a cell that was redirected
	minSharedLayer     = 256 << 10              // bytes; sending a smaller one is faster than a redirect
)

// A holder is a cell that has a layer.
type holder struct {
	cell  string
	since time.Time // when it is able to serve the layer; may be in the future
}

// redirectToPeers redirects a cell to other cells that have the layer, if there are any, and reports whether a redirect
// was sent. Which cells have a layer is kept in memory only; after a restart the brain relearns this while sending
// layers.
func (r *Registry) redirectToPeers(w http.ResponseWriter, req *http.Request, asks, name, dgst string) bool {
	if asks == "" || req.Header.Get(app.LayerPeersHeader) == "" {
		return false
	}
	if size, ok := r.blobSize(req.Context(), name, dgst); ok && size < minSharedLayer {
		return false
	}

	places := r.cfg.Peers(r.holders(dgst, asks))
	if len(places) == 0 || !r.hasVerifiedBlob(req.Context(), name, dgst) {
		return false
	}

	r.recordHolder(dgst, asks, delayAfterRedirect)
	w.Header().Set(app.LayerPeersHeader, strings.Join(places[:min(maxPeers, len(places))], ","))
	w.WriteHeader(http.StatusSeeOther)
	return true
}

// hasVerifiedBlob reports whether a repository has a blob, and waits for a blob that only remains to be committed.
// Peers serve any layer by digest, so without this an image could get a layer of another project's by naming the
// digest.
func (r *Registry) hasVerifiedBlob(ctx context.Context, name, dgst string) bool {
	r.mu.Lock()
	f := r.downloads[name+"@"+dgst]
	r.mu.Unlock()

	if f != nil {
		if now, _ := f.snapshot(); now.complete {
			f.hurry()
			return waitForDownload(ctx, f) == nil
		}
	}
	return r.hasBlob(ctx, name, dgst)
}

// recordHolder remembers that a cell will have a layer after a delay.
func (r *Registry) recordHolder(dgst, cell string, after time.Duration) {
	if cell == "" {
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()

	all := slices.DeleteFunc(r.layerHolders[dgst], func(h holder) bool { return h.cell == cell })
	if len(all) >= maxCellsPerLayer {
		all = slices.Delete(all, 0, 1)
	}
	if len(all) == 0 && len(r.layerHolders) >= maxTrackedLayers {
		for old := range r.layerHolders { // an arbitrary one
			delete(r.layerHolders, old)
			break
		}
	}
	r.layerHolders[dgst] = append(all, holder{cell, time.Now().Add(after)})
}

// holders returns the cells that have a layer, except one, in random order.
func (r *Registry) holders(dgst, but string) []string {
	r.mu.Lock()
	defer r.mu.Unlock()

	var cells []string
	for _, h := range r.layerHolders[dgst] {
		if h.cell != but && time.Since(h.since) > 0 {
			cells = append(cells, h.cell)
		}
	}

	rand.Shuffle(len(cells), func(i, j int) { cells[i], cells[j] = cells[j], cells[i] })
	return cells
}
