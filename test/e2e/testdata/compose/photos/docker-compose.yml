name: photos

services:
  server:
    container_name: photos_server
    image: ghcr.io/acme/photos:${VERSION:-release}
    volumes:
      - ${UPLOAD_LOCATION}:/usr/src/app/upload
      - thumbs:/thumbs
      - /etc/localtime:/etc/localtime:ro
    env_file:
      - .env
    ports:
      - '2283:3001'
    depends_on:
      - redis
      - database
    restart: always

  thumbnailer:
    container_name: photos_thumbnailer
    image: ghcr.io/acme/photos:${VERSION:-release}
    volumes:
      - thumbs:/thumbs
    env_file:
      - .env
    restart: always

  redis:
    container_name: photos_redis
    image: docker.io/redis:7-alpine
    restart: always

  database:
    container_name: photos_postgres
    image: docker.io/postgres:16-alpine
    environment:
      POSTGRES_PASSWORD: ${DB_PASSWORD}
      POSTGRES_INITDB_ARGS: '--data-checksums'
    volumes:
      - ${DB_DATA_LOCATION}:/var/lib/postgresql/data
    restart: always

volumes:
  thumbs:
