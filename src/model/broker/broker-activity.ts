import type { ServicePart, ServiceTraffic } from './service-traffic.ts'

/** The traffic of one broker, either as totals or per second. */
export interface Traffic {
  readonly recordsIn: number
  readonly recordsOut: number
  readonly bytesIn: number
  readonly bytesOut: number
  readonly requests: number
  readonly errors: number
  /** The Produce requests in each bucket of `DURATION_BOUNDS_MS`. Empty if the broker does not time requests. */
  readonly produceDurations: readonly number[]
  readonly services: readonly ServiceTraffic[]
}

/** One connection to a Kafka listener. */
export interface ConnectedClient {
  /** Increases with each connection to the broker. */
  readonly id: number
  readonly user: string
  readonly clientId: string
  readonly software: string
  readonly host: string
  readonly port: number
  readonly listener: string
  readonly ageMs: number
}

/** Selects the connections that match `search` and follow a position, in the order of broker and connection ID. */
export interface ClientQuery {
  readonly search: string
  readonly afterBroker: number
  readonly afterId: number
  readonly limit: number
}

/** A page of one broker's connections. `total` counts the matches on all pages. */
export interface ClientPage {
  readonly total: number
  readonly items: readonly ConnectedClient[]
}

export type ActivityQuery = 'rates' | 'usage' | ClientQuery

/** A broker's response to an `ActivityQuery`. Only the requested field is set. */
export interface BrokerActivity {
  readonly rates?: Traffic | undefined
  readonly emptyServices?: readonly ServicePart[] | undefined
  readonly clients?: ClientPage | undefined
}
