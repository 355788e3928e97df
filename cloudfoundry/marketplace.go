package cloudfoundry

import (
	"strings"
	"time"

	"lattice/app"
)

// The marketplace has an offering for each of Lattice's service templates, with one plan that is free and public.

// brokerName is the broker that the offerings name, because clients expect one. It can't be listed or changed.
const brokerName = "lattice"

func (s *Server) offeringGUID(template string) string { return s.derive("offering", template) }
func (s *Server) planGUID(template string) string     { return s.derive("plan", template) }

type offeringResource struct {
	common
	Description string        `json:"description"`
	Available   bool          `json:"available"`
	Shareable   bool          `json:"shareable"`
	Tags        []string      `json:"tags"`
	Requires    []string      `json:"requires"`
	Catalog     brokerCatalog `json:"broker_catalog"`
}

type planResource struct {
	common
	Description string        `json:"description"`
	Available   bool          `json:"available"`
	Visibility  string        `json:"visibility_type"`
	Free        bool          `json:"free"`
	Costs       []empty       `json:"costs"`
	Catalog     brokerCatalog `json:"broker_catalog"`
}

type brokerCatalog struct {
	ID       string          `json:"id"`
	Features map[string]bool `json:"features"`
}

func (c *call) brokerResource() common {
	return c.newCommon("service_brokers", c.derive("broker"), brokerName, time.Time{}, time.Time{}, metadata{}, nil, nil)
}

func (c *call) offeringResource(t app.DatabaseTemplate) offeringResource {
	guid := c.offeringGUID(t.Name)
	return offeringResource{
		common: c.newCommon("service_offerings", guid, t.Name, time.Time{}, time.Time{}, metadata{},
			paths{"service_plans": "service_plans?service_offering_guids=" + guid}, relationships{"service_broker": to(c.derive("broker"))}),
		Description: t.Description,
		Available:   true,
		Tags:        orEmpty(t.Tags),
		Requires:    []string{},
		Catalog:     brokerCatalog{guid, map[string]bool{"bindable": true, "instances_retrievable": true}},
	}
}

func (c *call) planResource(t app.DatabaseTemplate) planResource {
	guid := c.planGUID(t.Name)
	offering := c.offeringGUID(t.Name)
	return planResource{
		common: c.newCommon("service_plans", guid, app.ServicePlan, time.Time{}, time.Time{}, metadata{},
			paths{"service_offering": "service_offerings/" + offering}, relationships{"service_offering": to(offering)}),
		Description: "One instance of " + t.Image + " with a volume",
		Available:   true,
		Visibility:  "public",
		Free:        true,
		Costs:       []empty{},
		Catalog:     brokerCatalog{guid, map[string]bool{"bindable": true}},
	}
}

// offered returns the templates, unless the query asks for another broker's. All spaces have the same ones.
func (c *call) offered() ([]app.DatabaseTemplate, error) {
	c.asked["space_guids"] = true
	c.asked["organization_guids"] = true

	isOurBroker := c.matches("service_broker_names", brokerName) && c.matches("service_broker_guids", c.derive("broker"))
	if !isOurBroker || !c.matches("available", "true") {
		return nil, nil
	}
	return c.lattice.DatabaseTemplates(c.r.Context())
}

func (c *call) listOfferings() (any, error) {
	templates, err := c.offered()
	if err != nil {
		return nil, err
	}

	var all []offeringResource
	for _, t := range templates {
		all = append(all, c.offeringResource(t))
	}
	return pageOf(c, all)
}

func (c *call) listPlans() (any, error) {
	templates, err := c.offered()
	if err != nil {
		return nil, err
	}

	var all []planResource
	var names []string
	for _, t := range templates {
		names = append(names, t.Name)
		if c.matches("service_offering_names", t.Name) && c.matches("service_offering_guids", c.offeringGUID(t.Name)) {
			all = append(all, c.planResource(t))
		}
	}

	// Scripts come with the names from another marketplace, and cf only says that it can't find them.
	findsNothing := len(all) == 0 || !c.matches("names", app.ServicePlan)
	if findsNothing && len(names) > 0 {
		c.warn("The offerings here are %s, each with the plan %s.", strings.Join(names, ", "), app.ServicePlan)
	}
	return pageOf(c, all)
}

// offering returns the template of the offering with a GUID.
func (c *call) offering(guid string) (app.DatabaseTemplate, error) {
	return c.findTemplate("Service offering", func(t app.DatabaseTemplate) bool { return c.offeringGUID(t.Name) == guid })
}

// plan returns the template of the plan with a GUID.
func (c *call) plan(guid string) (app.DatabaseTemplate, error) {
	return c.findTemplate("Service plan", func(t app.DatabaseTemplate) bool { return c.planGUID(t.Name) == guid })
}

func (c *call) findTemplate(what string, wanted func(app.DatabaseTemplate) bool) (app.DatabaseTemplate, error) {
	all, err := c.lattice.DatabaseTemplates(c.r.Context())
	if err != nil {
		return app.DatabaseTemplate{}, err
	}
	return first(all, what, wanted)
}

func (c *call) showOffering() (any, error) {
	t, err := c.offering(c.r.PathValue("offering"))
	if err != nil {
		return nil, err
	}
	return c.withIncluded(c.offeringResource(t))
}

func (c *call) showPlan() (any, error) {
	t, err := c.plan(c.r.PathValue("plan"))
	if err != nil {
		return nil, err
	}
	return c.withIncluded(c.planResource(t))
}
