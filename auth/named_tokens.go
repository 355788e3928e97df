package auth

import (
	"crypto/subtle"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/app"
)

const maxNamedTokens = 50 // of a user, including those that have expired

// storedToken is the row of a named token.
type storedToken struct {
	app.NamedToken
	Hash []byte `json:"hash"` // SHA-256 of the secret
}

// tokenRow returns the row's name for USER/NAME. Rows can't have slashes in their names.
func tokenRow(fullName string) string { return strings.Replace(fullName, "/", ":", 1) }

// AddToken gives a user a token with the name, role, projects and expiry of t. An expired token of that name is replaced.
// The secret can't be retrieved later. The error is ErrExists, ErrInvalid, or ErrForbidden if t asks for more than the user has.
func (u *Users) AddToken(user app.Principal, t app.NamedToken) (app.NamedToken, Secret, error) {
	t.ID = newID()
	t.User = user.Name
	t.UserID = user.ID
	t.Projects = normalProjects(t.Projects)
	t.CreatedAt = time.Now().UTC()
	if err := validToken(user, t); err != nil {
		return app.NamedToken{}, "", err
	}

	secret := newSecret()
	err := u.tokens.Change(func(changes map[string]*storedToken) error {
		others := 0
		for row, old := range u.tokens.Each {
			switch {
			case old.User != t.User:
			case old.UserID != t.UserID: // a former user's, if the removal was interrupted
				changes[row] = nil
			case old.Name != t.Name:
				others++
			case !old.HasExpired(t.CreatedAt):
				return fmt.Errorf("token %s %w", t.Name, app.ErrExists)
			}
		}
		if others >= maxNamedTokens {
			return app.Invalid("%s has %d tokens, which is the limit: remove some first", t.User, maxNamedTokens)
		}

		changes[tokenRow(t.FullName())] = &storedToken{t, digest(secret)}
		return nil
	})
	return t, Secret(secret), err
}

func validToken(user app.Principal, t app.NamedToken) error {
	switch {
	case !isName(t.Name):
		return app.Invalid("%.100q is not a valid token name: %s", t.Name, nameAdvice)
	case t.Role != "" && t.Role != app.RoleEditor && t.Role != app.RoleViewer:
		return app.Invalid("a token can be limited to the role %s or %s, not %.40q", app.RoleEditor, app.RoleViewer, t.Role)
	case t.Role == app.RoleEditor && !user.CanEdit():
		return app.Forbidden("%s has read-only access, and so do their tokens: leave out the role", user.Name)
	case t.HasExpired(t.CreatedAt):
		return app.Invalid("the token would have expired already: choose a lifetime of more than 0")
	}

	var projects []string
	for _, entry := range t.Projects {
		project := app.ProjectOfEntry(entry)
		projects = append(projects, project)
		if project == "*" {
			return app.Invalid("a token has all of its user's projects by default: leave out the project")
		}
		if !user.HasProject(project) {
			return app.Forbidden("%s has no access to the project %.100s, only to %s", user.Name, project, user.ProjectsText())
		}
	}
	return validRights(app.RoleViewer, projects)
}

// Tokens returns the named tokens of all users, sorted by user and name.
func (u *Users) Tokens() []app.NamedToken {
	var all []app.NamedToken
	for _, t := range u.tokens.Each {
		all = append(all, t.NamedToken)
	}
	slices.SortFunc(all, func(a, b app.NamedToken) int { return strings.Compare(a.FullName(), b.FullName()) })
	return all
}

// FindToken returns the token called USER/NAME, which may have expired.
func (u *Users) FindToken(fullName string) (app.NamedToken, bool) {
	t, ok := u.tokens.Get(tokenRow(fullName))
	return t.NamedToken, ok
}

// TokenBySecret is FindToken for a complete token or a bare secret.
func (u *Users) TokenBySecret(token string) (found app.NamedToken, ok bool) {
	hash := digest(secretOf(token))
	for _, t := range u.tokens.Each {
		if subtle.ConstantTimeCompare(hash, t.Hash) == 1 {
			found = t.NamedToken
		}
	}
	return found, found.ID != ""
}

// RemoveToken deletes the token with an ID, or returns ErrNotFound.
func (u *Users) RemoveToken(id string) error {
	return u.removeTokens(func(t app.NamedToken) bool { return t.ID == id })
}

// removeTokensOf deletes a user's tokens, and the rows that can't be read.
func (u *Users) removeTokensOf(user string) error {
	var err error
	for _, row := range u.tokens.Damaged() {
		if strings.HasPrefix(row, user+":") {
			err = errors.Join(err, u.tokens.Delete(row))
		}
	}
	if failed := u.removeTokens(func(t app.NamedToken) bool { return t.User == user }); !errors.Is(failed, app.ErrNotFound) {
		err = errors.Join(err, failed)
	}
	return err
}

func (u *Users) removeTokens(selected func(app.NamedToken) bool) error {
	return u.tokens.Change(func(changes map[string]*storedToken) error {
		for row, t := range u.tokens.Each {
			if selected(t.NamedToken) {
				changes[row] = nil
			}
		}
		if len(changes) == 0 {
			return fmt.Errorf("token %w", app.ErrNotFound)
		}
		return nil
	})
}
