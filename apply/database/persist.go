package database

import (
	"cmp"
	"context"
	"io"

	"lattice/app"
)

// SavesLazily returns the template for an app whose server may have acknowledged writes that aren't in its files yet, or else nil. That is
// the default of Redis and Valkey. Managed databases log each write, and an app with pre_snapshot hooks has its own way to save.
func SavesLazily(a app.App) *Template {
	t := cmp.Or(ForImage(Image{Name: a.Image}), ForImage(Image{Name: a.Origin.Image}))
	if t == nil || t.Commands != "redis.sh" || a.IsDatabase() || len(a.PreSnapshot) > 0 || len(a.WrittenData(0)) == 0 {
		return nil
	}
	return t
}

// Persist returns when a server with a template from SavesLazily has written its current data to its files. It does nothing in a server
// that is set up never to save.
func (s *Server) Persist(ctx context.Context) error {
	return s.run(ctx, s.request("persist"), nil, io.Discard)
}
