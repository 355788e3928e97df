version: '3.1'
services:
  postgres:
    image: postgres:16-alpine
    restart: always
    shm_size: 128mb
    environment:
      POSTGRES_PASSWORD: example
  adminer:
    image: adminer
    restart: always
    links:
      - postgres:db
    ports:
      - 8082:8080
    environment:
      ADMINER_DEFAULT_SERVER: db
      ADMINER_PASSWORD: example
