package access_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/auth"
	"lattice/auth/access"
	"lattice/store/storetest"
)

func TestRegistryCaller(t *testing.T) {
	db := storetest.Open(t)
	secrets, err1 := auth.OpenSecrets(db)
	users, err2 := auth.OpenUsers(db)
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}

	_, join, err1 := secrets.CreateToken(app.Owner{}, time.Hour, 1)
	_, viewer, err2 := users.Add("vic", app.RoleViewer, nil, "")
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}

	d := access.New(secrets, users, nil)
	builds := map[string]app.Task{
		"runs":  {Name: "runs", TaskOptions: app.TaskOptions{Build: &app.Build{}}},
		"ended": {Name: "ended", TaskOptions: app.TaskOptions{Build: &app.Build{}}, State: app.Completed},
	}
	ended := builds["ended"]
	for _, tt := range []struct {
		what, token, want string // want is empty if the caller is refused
		build, readOnly   bool
	}{
		{what: "the admin", token: string(secrets.Admin()), want: app.AdminName},
		{what: "a viewer", token: string(viewer), want: "vic", readOnly: true},
		{what: "a join token", token: string(join)},
		{what: "no token"},
		{what: "a build", token: d.BuildToken(builds["runs"]), build: true, want: "runs"},
		{what: "a build that has ended", token: d.BuildToken(ended), build: true},
		{what: "a build with another's token", token: "runs" + strings.TrimPrefix(d.BuildToken(ended), "ended"), build: true},
		{what: "a build with the admin token", token: string(secrets.Admin()), build: true},
	} {
		r := httptest.NewRequest(http.MethodGet, "/v2/", nil)
		r.SetBasicAuth("any", tt.token)
		if tt.build {
			r.Header.Set(app.BuildHeader, "1")
		}

		who, err := d.RegistryCaller(r, func(name string) (app.Task, error) { return builds[name], nil })
		if (tt.want == "" && !errors.Is(err, app.ErrUnauthorized)) ||
			(tt.want != "" && (err != nil || who.Name != tt.want || !who.CanEdit() != tt.readOnly)) {
			t.Errorf("%s: got %+v, %v", tt.what, who, err)
		}
	}
}
