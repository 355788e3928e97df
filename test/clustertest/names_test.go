package clustertest_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
)

// An editor gets hosts only in her project's domains. What her apps have already stays, and doctor lists it.
func TestDomainsOfProjects(t *testing.T) { clustertest.Virtual(t, testDomainsOfProjects) }

func testDomainsOfProjects(t *testing.T) {
	c := clustertest.New(t)
	ctx := t.Context()
	ann := addUser(t, c, "editor", "shop")
	bob := addUser(t, c, "viewer", "bank")
	routing := app.Routing{Routes: []app.Route{{Host: "*.org"}}}
	web, err := c.CreateApp(ctx, app.App{Name: "web.shop", Spec: app.Spec{Image: clustertest.Image}, Routing: routing})
	if err != nil {
		t.Fatal(err)
	}

	addRoute := func(host string) error {
		next := web
		next.Routes = append([]app.Route{{Host: host}}, web.Routes...)
		_, dryErr := ann.DryRunUpdate(ctx, next, app.RolloutOptions{})
		next, err := ann.UpdateApp(ctx, next, app.RolloutOptions{}, false)
		if (err == nil) != (dryErr == nil) {
			t.Errorf("%s: got %v, but %v in a dry run", host, err, dryErr)
		}
		if err == nil {
			web = next
		}
		return err
	}

	err = addRoute("www.example.com")
	if !errors.Is(err, app.ErrForbidden) || !strings.Contains(err.Error(), "add-domain shop www.example.com") {
		t.Errorf("without the domain: got %v", err)
	}
	if _, err := c.ChangeProject(ctx, "shop", api.ProjectChange{AddDomains: []string{"10.0.0.1"}}); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("an address as a domain: got %v", err)
	}
	if _, err := c.ChangeProject(ctx, "shop", api.ProjectChange{AddDomains: []string{"example.com"}}); err != nil {
		t.Fatal(err)
	}

	err = errors.Join(addRoute("www.example.com"), addRoute("www-shop"))
	if err != nil || fmt.Sprint(web.ProjectHosts) != "[www.example.com]" {
		t.Errorf("with the domain: got %v, and the project's hosts %v", err, web.ProjectHosts)
	}
	if _, err := c.AddUser(ctx, api.UserRequest{Name: "eve", Role: "editor", Projects: []string{"eu-shop"}}); err != nil {
		t.Fatal(err)
	}
	if err := addRoute("www-eu-shop"); !errors.Is(err, app.ErrForbidden) {
		t.Errorf("a host of a project that only has a user so far: got %v", err)
	}

	own, err := ann.Diagnose(ctx)
	if text := fmt.Sprint(own); err != nil || strings.Count(text, "names of web.shop") != 1 || !strings.Contains(text, "*.org") {
		t.Errorf("doctor: got %s, %v", text, err)
	}
	if others, err := bob.Diagnose(ctx); err != nil || strings.Contains(fmt.Sprint(others), "web.shop") {
		t.Errorf("doctor, for a user of bank: got %v, %v", others, err)
	}
}
