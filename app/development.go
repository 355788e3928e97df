package app

import (
	"path"
	"slices"
	"strings"

	"lattice/app/imagetag"
)

// developmentImages are the last parts of the names of images that developers run beside a database: viewers, queues, and stand-ins for
// mail and storage.
var developmentImages = []string{
	"adminer", "azurite", "kibana", "localstack", "mailcatcher", "maildev", "mailhog", "mailpit", "meilisearch", "minio", "mongo-express",
	"pgadmin4", "pgweb", "phpmyadmin", "rabbitmq", "redis-commander", "redisinsight",
}

// OnlyBackAnApp reports whether services are what a developer starts for an app that runs elsewhere: databases, and tools beside them.
func OnlyBackAnApp(services []App) bool {
	isDatabase := func(a App) bool {
		servesNothingElse := !slices.ContainsFunc(a.PortRoutes, func(r PortRoute) bool { return !a.leadsToDatabase(r) })
		return a.RunsDatabase() || (len(a.PortRoutes) > 0 && servesNothingElse)
	}
	mayBeTheApp := func(a App) bool {
		name, _, _ := strings.Cut(a.Image, "@")
		repository, _ := imagetag.Split(name)
		return !isDatabase(a) && !slices.Contains(developmentImages, path.Base(repository))
	}
	return slices.ContainsFunc(services, isDatabase) && !slices.ContainsFunc(services, mayBeTheApp)
}
