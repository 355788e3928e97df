package brain

import (
	"context"

	"lattice/api"
	"lattice/app"
	"lattice/auth"
)

// editedProjects implements scheduler.Config.EditedProjects.
func (b *brain) editedProjects() []string {
	var all []string
	for _, user := range b.users.List() {
		if user.Role == auth.RoleEditor {
			all = append(all, user.Projects...)
		}
	}
	return all
}

// changeProject is a cloudfoundry.ProjectChanger.
func (b *brain) changeProject(project string, change api.ProjectChange) error {
	_, err := b.sched.ChangeProject(context.Background(), project, change.Apply)
	return err
}

// defaultEgress implements scheduler.Config.DefaultEgress.
func (b *brain) defaultEgress(project string) *app.Egress {
	if cf := b.cloudFoundry.Load(); cf != nil {
		return cf.Egress(project)
	}
	return nil
}
