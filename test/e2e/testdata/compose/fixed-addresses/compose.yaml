services:
  unbound:
    image: mvance/unbound:latest
    volumes:
      - ./hosts.conf:/etc/dnsd.conf:ro
    networks:
      lan:
        ipv4_address: 172.23.0.2
  api:
    image: ghcr.io/acme/shop:2
    networks:
      lan:
        ipv4_address: 172.23.0.3
  site:
    image: ghcr.io/acme/files:1
    ports:
      - 8087:80
    dns: 172.23.0.2
    networks:
      - lan
networks:
  lan:
    ipam:
      config:
        - subnet: 172.23.0.0/24
