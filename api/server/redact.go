package server

import (
	"github.com/gin-gonic/gin"
)

// mustRedact reports whether the caller may not see secrets.
func mustRedact(c *gin.Context) bool {
	role := callerOf(c).Role
	return role != RoleAdmin && role != RoleEditor && role != ""
}
