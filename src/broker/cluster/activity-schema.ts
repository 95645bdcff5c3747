import {
  boundedString,
  either,
  integerInRange,
  listOf,
  objectOf,
  oneOf,
  optional,
  tupleOf,
} from '../../base/peer-schemas.ts'
import type { BrokerActivity, ClientQuery } from '../../model/broker/broker-activity.ts'

/** The name of the inter-broker request for a broker's rates, usage or connected clients. */
export const ACTIVITY_REQUEST = 'activity'

const ITEMS_MAX = 2_000
const TEXT = boundedString(1_000)
const COUNT = integerInRange(0)
const RATE = (value: unknown): value is number => Number.isFinite(value)
const SERVICE_PART = { service: TEXT, partitions: listOf(COUNT, ITEMS_MAX) }
const FIGURES = listOf(tupleOf<readonly [string, number]>(TEXT, RATE), ITEMS_MAX)
const CLIENT = objectOf({
  id: COUNT,
  user: TEXT,
  clientId: TEXT,
  software: TEXT,
  host: TEXT,
  port: COUNT,
  listener: TEXT,
  ageMs: COUNT,
})

export const ACTIVITY_QUERY = either(
  oneOf('rates', 'usage'),
  objectOf<ClientQuery>({
    search: TEXT,
    afterBroker: COUNT,
    afterId: COUNT,
    limit: integerInRange(1, ITEMS_MAX),
  }),
)

export const BROKER_ACTIVITY = objectOf<BrokerActivity>({
  rates: optional(
    objectOf({
      recordsIn: RATE,
      recordsOut: RATE,
      bytesIn: RATE,
      bytesOut: RATE,
      requests: RATE,
      errors: RATE,
      produceDurations: listOf(RATE, ITEMS_MAX),
      services: listOf(objectOf({ ...SERVICE_PART, figures: FIGURES }), ITEMS_MAX),
    }),
  ),
  emptyServices: optional(listOf(objectOf(SERVICE_PART), ITEMS_MAX)),
  clients: optional(objectOf({ total: COUNT, items: listOf(CLIENT, ITEMS_MAX) })),
})
