# Three brokers on one machine: docker compose -f deploy/compose.yaml up --build --wait
# Clients on the host connect to 127.0.0.1:9092, 9093 and 9094.
# Containers on the same network connect to broker-1:19092, broker-2:19092 and broker-3:19092.
name: millrace

x-broker: &broker
  image: millrace
  build:
    context: ..
    dockerfile: deploy/Containerfile
  restart: unless-stopped
  stop_grace_period: 60s
  ulimits:
    nofile: 65536

services:
  broker-1:
    <<: *broker
    command:
      - start
      - --config=/etc/millrace/broker.properties
      - --set=node.id=1
      - --set=peer.advertised.listener=broker-1:9192
      - --peers=broker-1:9192,broker-2:9192,broker-3:9192
      - --set=listeners=INSIDE://:19092,HOST://:9092
      - --set=advertised.listeners=INSIDE://broker-1:19092,HOST://127.0.0.1:9092
      - --set=listener.security.protocol.map=INSIDE:PLAINTEXT,HOST:PLAINTEXT
    ports:
      - 127.0.0.1:9092:9092
      - 127.0.0.1:9644:9644
    volumes:
      - broker-1:/var/lib/millrace

  broker-2:
    <<: *broker
    command:
      - start
      - --config=/etc/millrace/broker.properties
      - --set=node.id=2
      - --set=peer.advertised.listener=broker-2:9192
      - --peers=broker-1:9192,broker-2:9192,broker-3:9192
      - --set=listeners=INSIDE://:19092,HOST://:9093
      - --set=advertised.listeners=INSIDE://broker-2:19092,HOST://127.0.0.1:9093
      - --set=listener.security.protocol.map=INSIDE:PLAINTEXT,HOST:PLAINTEXT
    ports:
      - 127.0.0.1:9093:9093
      - 127.0.0.1:9645:9644
    volumes:
      - broker-2:/var/lib/millrace

  broker-3:
    <<: *broker
    command:
      - start
      - --config=/etc/millrace/broker.properties
      - --set=node.id=3
      - --set=peer.advertised.listener=broker-3:9192
      - --peers=broker-1:9192,broker-2:9192,broker-3:9192
      - --set=listeners=INSIDE://:19092,HOST://:9094
      - --set=advertised.listeners=INSIDE://broker-3:19092,HOST://127.0.0.1:9094
      - --set=listener.security.protocol.map=INSIDE:PLAINTEXT,HOST:PLAINTEXT
    ports:
      - 127.0.0.1:9094:9094
      - 127.0.0.1:9646:9644
    volumes:
      - broker-3:/var/lib/millrace

volumes:
  broker-1:
  broker-2:
  broker-3:
