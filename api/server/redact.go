package server

import (
	"github.com/gin-gonic/gin"
)

// mustRedact reports whether the caller may not see secrets.
func mustRedact(c *gin.Context) bool {
	who := callerOf(c)
	return who.Role != "" && !who.ReadsSecrets()
}
