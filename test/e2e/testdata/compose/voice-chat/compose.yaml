services:
  mumble:
    image: mumblevoip/mumble-server:latest
    container_name: mumble
    hostname: mumble
    restart: on-failure
    ports:
      - 64738:64738
      - 64738:64738/udp
    volumes:
      - data:/data
volumes:
  data:
