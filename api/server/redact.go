package server

import (
	"github.com/gin-gonic/gin"

	"lattice/app"
)

// mustRedact reports whether the caller may not see secrets.
func mustRedact(c *gin.Context) bool {
	role := callerOf(c).Role
	return role != app.RoleAdmin && role != app.RoleEditor && role != ""
}
