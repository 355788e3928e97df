package changes_test

import (
	"fmt"
	"testing"

	"lattice/internal/changes"
)

func TestFeed(t *testing.T) {
	var p changes.Publisher
	one := p.Subscribe(changes.Key{Kind: changes.App, Name: "web"})
	all := p.Subscribe(changes.Key{Kind: changes.App}, changes.Key{Kind: changes.Cell})

	check := func(what string, f *changes.Feed, want string) (changed <-chan struct{}) {
		t.Helper()
		names, changed := f.Next()
		if got := fmt.Sprint(len(names), names[changes.App], names[changes.Cell]); got != want {
			t.Errorf("%s: got %s, want %s", what, got, want)
		}
		return changed
	}

	isClosed := func(c <-chan struct{}) bool {
		select {
		case <-c:
			return true
		default:
			return false
		}
	}

	ofOne := check("at first", one, "0 [] []")
	ofAll := check("at first", all, "0 [] []")
	p.Publish(changes.App, "db")
	p.Publish(changes.App, "")
	p.Publish(changes.Task, "web")
	if isClosed(ofOne) || !isClosed(ofAll) {
		t.Error("another app must wake only who has subscribed to all")
	}

	for range 1000 {
		p.Publish(changes.App, "web")
		p.Publish(changes.Cell, "c1")
	}

	if !isClosed(ofOne) {
		t.Error("the app has changed, but its subscriber wasn't woken")
	}

	check("the app", one, "1 [web] []")
	check("again", one, "0 [] []")
	if names, _ := all.Next(); len(names[changes.App]) != 2 || len(names[changes.Cell]) != 1 {
		t.Errorf("1,000 changes must count as one: got %v", names)
	}

	one.Close()
	p.Publish(changes.App, "web")
	check("after Close", one, "0 [] []")
	check("the other", all, "1 [web] []")
}
