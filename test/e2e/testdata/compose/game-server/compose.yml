services:
  minecraft:
    image: itzg/minecraft-server
    tty: true
    stdin_open: true
    ports:
      - "25565:25565"
    environment:
      EULA: "TRUE"
      MEMORY: 64M
    volumes:
      - ./data:/data
    stop_grace_period: 1m
    logging:
      driver: json-file
      options: {max-size: 10m}
