import type { BrokerHost } from './broker-host.ts'

/** The moments of a leader at which a fault is worst, and its last one. */
export type Moment = 'is elected' | 'leads' | 'changes voters' | 'is deposed'

/** A fault that waits for its moment. */
export interface Ambush {
  readonly moment: Moment
  /** Called as the replica of `partition` on `host` does that, before anybody has heard of it. */
  strike(host: BrokerHost, partition: string): void
}
