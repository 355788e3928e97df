include:
  - infra/compose.yaml
services:
  app:
    extends:
      file: common.yaml
      service: base
    image: ghcr.io/acme/app:1
    ports: ["${PORT:-3000}"]
    depends_on: [db]
  debug:
    image: busybox
    profiles: [debug]
