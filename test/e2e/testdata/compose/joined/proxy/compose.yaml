services:
  proxy:
    image: nginx:alpine
    volumes: ["./nginx.conf:/etc/nginx/nginx.conf:ro"]
    ports: ["8084:80"]
    networks: [web]
networks:
  web:
    name: web
