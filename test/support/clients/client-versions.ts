/** The version of confluent-kafka that tests install from PyPI. The protocol reference lists it. */
export const CONFLUENT_KAFKA_VERSION = '2.16.2'

/** The Go clients that tests download. The protocol reference lists them. */
export const GO_CLIENTS = {
  'franz-go': { path: 'github.com/twmb/franz-go/pkg/kgo', version: '1.22.4' },
  'kafka-go': { path: 'github.com/segmentio/kafka-go', version: '0.4.51' },
} as const

export const CELERY_VERSION = '5.7.0'
/** The arguments for pip that install Celery for Redis. Kombu imports `packaging` without requiring it. */
export const CELERY_PACKAGES = [
  `celery==${CELERY_VERSION}`,
  'kombu==5.7.0',
  'redis==8.2.1',
  'packaging==26.3',
]
