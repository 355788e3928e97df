package router_test

import (
	"slices"
	"testing"

	"lattice/app"
	"lattice/router"
)

func TestProjectsShareNoRoute(t *testing.T) {
	for _, tt := range []struct{ host, winner, loser, losersRoute string }{
		{"web-bank-8080", "web.bank", "a.shop", "web-bank-8080"},
		{"web-8080", "web", "a.shop", "web-8080"},
		{"web-shop-8080", "web.shop-8080", "web.shop", ""},
		{"web-shop-8080", "web-shop-8080", "web.shop", ""},
	} {
		winner, loser := appStatus(tt.winner), appStatus(tt.loser)
		if tt.losersRoute != "" {
			loser.App.Routes = []app.Route{{Host: tt.losersRoute}}
		}
		for _, order := range [][]*app.Status{{&winner, &loser}, {&loser, &winner}} {
			b := router.NewTableBuilder("lab", router.Ports{}, nil)
			want := func(name string) {
				if got := b.Table().Lookup(tt.host+".lab", "/").Apps; !slices.Equal(got, []string{name}) {
					t.Errorf("%s is served by %v, want %s", tt.host, got, name)
				}
			}
			b.Set(order[0])
			b.Set(order[1])
			want(tt.winner)
			b.Remove(tt.winner)
			want(tt.loser)
		}
	}
}
