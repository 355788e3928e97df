services:
  notes:
    image: ghcr.io/acme/app:1
    environment: {DB_HOST: db, DB_PASSWORD: x}
    networks: [web, default]
  db:
    image: postgres:16-alpine
    environment: {POSTGRES_PASSWORD: x}
networks:
  web:
    external: true
