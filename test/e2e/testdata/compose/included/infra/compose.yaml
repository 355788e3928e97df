services:
  db:
    image: postgres:16-alpine
    env_file: db.env
