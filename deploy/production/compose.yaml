# The services of one production host. The install script writes the variables to .env, and starts the services.
# Put your own changes into compose.override.yaml. See docs/operations/production.md
name: millrace

x-service: &service
  image: ${IMAGE}
  network_mode: host
  restart: unless-stopped
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  working_dir: /

services:
  broker:
    <<: *service
    user: ${BROKER_USER}
    command: [start, --config, /etc/millrace/broker.properties]
    # Allow time to transfer partition leadership and flush the logs.
    stop_grace_period: 60s
    ulimits:
      nofile: 65536
    volumes:
      - /etc/millrace:/etc/millrace:ro
      - /var/lib/millrace:/var/lib/millrace

  backup:
    <<: *service
    profiles: [backup]
    user: ${BACKUP_USER:-}
    env_file: [{ path: backup.env, required: false }]
    entrypoint: [sh, -c, 'exec millrace backup schedule "$$BACKUP_REPOSITORY" $$BACKUP_OPTIONS']
    healthcheck: { disable: true }
    volumes:
      - /etc/millrace:/etc/millrace:ro
      - ${BACKUP_VOLUME:-/var/lib/millrace}

  relay:
    <<: *service
    profiles: [relay]
    user: ${RELAY_USER:-}
    env_file: [{ path: relay.env, required: false }]
    command: [outbox, relay]
    healthcheck: { disable: true }
    volumes:
      - /etc/millrace:/etc/millrace:ro
