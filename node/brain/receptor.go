package brain

import "net/http"

// receptorHost returns the host name of Diego's Receptor API, or "" if that is off.
func (b *brain) receptorHost() string {
	if !b.cfg.Receptor {
		return ""
	}
	return "receptor." + b.cfg.Domain
}

func (b *brain) serveReceptor(w http.ResponseWriter, r *http.Request, https bool) {
	if cf := b.cloudFoundry.Load(); cf != nil {
		cf.ServeReceptor(w, r, https)
		return
	}
	http.Error(w, "Lattice is starting: try again in a moment.", http.StatusServiceUnavailable)
}
