services:
  web:
    image: example/web
    build:
      context: .
      secrets:
        - pip_token
    ports:
      - "8000:80"
    volumes:
      - .:/code
    environment:
      FLASK_DEBUG: "true"
  worker:
    image: example/web
    command: standin echo -port 9000
  redis:
    build:
      dockerfile_inline: |
        FROM redis:alpine
        RUN touch /mine
secrets:
  pip_token:
    file: ./token
