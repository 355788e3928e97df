services:
  prepare:
    image: busybox
    command: sh -c "mkdir -p /data/inbox && chown -R 1000:1000 /data"
    volumes:
      - shared:/data
    restart: "no"
  inbox:
    image: ghcr.io/acme/files:1
    user: "1000:1000"
    volumes:
      - shared:/srv
    ports: ["8085:80"]
    depends_on:
      prepare:
        condition: service_completed_successfully
volumes:
  shared:
