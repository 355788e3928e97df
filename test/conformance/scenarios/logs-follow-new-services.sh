# logs -f also shows the services that are created meanwhile, from their first line, unless it names others.
cat >compose.yaml <<'END'
services:
  db: {image: "${IMAGE}", command: "sh -c 'echo from-db; exec idle'"}
  web: {image: "${IMAGE}", command: "sh -c 'echo from-web; exec idle'"}
END
compose up -d db
compose logs -f >all &
compose logs -f db >named &
eventually has from-db cat all
eventually has from-db cat named
compose up -d
eventually has '^web-1 +\| from-web' cat all
lacks from-web cat named
