package auth_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"lattice/app"
	"lattice/auth"
	"lattice/store/storetest"
)

func TestUsers(t *testing.T) {
	db := storetest.Open(t)
	u, err := auth.OpenUsers(db)
	if err != nil {
		t.Fatal(err)
	}

	const password = "a password of some length"
	ann, token, err := u.Add("ann", app.RoleViewer, nil, password)
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := u.Add("bob", app.RoleAdmin, nil, ""); err != nil {
		t.Fatal(err)
	}

	again, err := auth.OpenUsers(db)
	if err != nil {
		t.Fatal(err)
	}

	for _, u := range []*auth.Users{u, again} {
		if got, err := u.Login("ann", password); err != nil || got.Role != app.RoleViewer {
			t.Errorf("login: %+v, %v", got, err)
		}
		if got, err := u.ByToken(string(token)); err != nil || got.Name != "ann" {
			t.Errorf("bearer: %+v, %v", got, err)
		}
	}

	for _, tt := range [][2]string{{"ann", "another password"}, {"ann", ""}, {"bob", ""}, {"carl", password}, {"", ""}} {
		if got, err := u.Login(tt[0], tt[1]); !errors.Is(err, app.ErrUnauthorized) {
			t.Errorf("login of %q with %q: %+v, %v", tt[0], tt[1], got, err)
		}
	}

	changed, fresh, err := u.NewToken("ann")
	if err != nil || !changed.Changed.After(ann.Changed) {
		t.Errorf("new token: %+v, %v", changed, err)
	}
	if _, err := u.ByToken(string(token)); !errors.Is(err, app.ErrUnauthorized) {
		t.Errorf("the old token: %v", err)
	}

	b := storedText(t, db, "users")
	if bytes.Contains(b, []byte(password)) || bytes.Contains(b, []byte(string(fresh))) {
		t.Error("the store has a secret")
	}
	if err := u.Remove("ann"); err != nil {
		t.Fatal(err)
	}
	if _, err := u.ByToken(string(fresh)); !errors.Is(err, app.ErrUnauthorized) {
		t.Errorf("the token of a user who was removed: %v", err)
	}
	if err := u.Remove("ann"); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("removed twice: %v", err)
	}
}

func TestInvalidUsersAreRefused(t *testing.T) {
	u, err := auth.OpenUsers(storetest.Open(t))
	if err != nil {
		t.Fatal(err)
	}

	for _, tt := range []struct {
		name     string
		role     app.Role
		projects []string
		password auth.Secret
	}{
		{"", app.RoleAdmin, nil, ""}, {"Ann", app.RoleAdmin, nil, ""}, {"a b", app.RoleAdmin, nil, ""}, {"admin", app.RoleAdmin, nil, ""},
		{"ann", app.RoleJoin, nil, ""}, {"ann", "", nil, ""}, {"ann", app.RoleAdmin, nil, "short"},
		{"ann", app.RoleAdmin, []string{"shop"}, ""}, {"ann", app.RoleEditor, []string{""}, ""},
		{"ann", app.RoleEditor, []string{"shop", "*"}, ""},
	} {
		if _, _, err := u.Add(tt.name, tt.role, tt.projects, tt.password); !errors.Is(err, app.ErrInvalid) {
			t.Errorf("%+v: %v", tt, err)
		}
	}

	if _, _, err := u.Add("ann", app.RoleViewer, nil, ""); err != nil {
		t.Fatal(err)
	}
	if _, _, err := u.Add("ann", app.RoleViewer, nil, ""); !errors.Is(err, app.ErrExists) {
		t.Errorf("twice: %v", err)
	}
	if _, err := u.SetPassword("ann", ""); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("an empty password: %v", err)
	}
}

func TestRightsOfUsers(t *testing.T) {
	db := storetest.Open(t)
	u, err := auth.OpenUsers(db)
	if err != nil {
		t.Fatal(err)
	}

	ann, token, err := u.Add("ann", app.RoleEditor, []string{"shop", "blog", "shop"}, "")
	if err != nil || !slices.Equal(ann.Projects, []string{"blog", "shop"}) {
		t.Errorf("got %+v, %v", ann, err)
	}

	changed, err := u.SetRights("ann", app.RoleViewer, []string{"shop"})
	if err != nil || changed.Role != app.RoleViewer || !changed.Changed.After(ann.Changed) {
		t.Errorf("got %+v, %v", changed, err)
	}
	if _, err := u.SetRights("ann", app.RoleAdmin, []string{"shop"}); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("a limited admin: %v", err)
	}
	if u, err = auth.OpenUsers(db); err != nil {
		t.Fatal(err)
	}
	if got, err := u.ByToken(string(token)); err != nil || got.Role != app.RoleViewer || !slices.Equal(got.Projects, []string{"shop"}) {
		t.Errorf("with the same token after a restart: %+v, %v", got, err)
	}
}
