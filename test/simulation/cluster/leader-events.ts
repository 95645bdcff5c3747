import type { BrokerHost } from './broker-host.ts'

/** The leadership transitions at which a fault is most dangerous, and the end of a leadership. */
export type LeaderEvent = 'is elected' | 'leads' | 'changes voters' | 'is deposed'

/** A fault that is injected when a leader event occurs. */
export interface TriggeredFault {
  readonly event: LeaderEvent
  /** Called when the event occurs on `host`, before any other broker learns of it. */
  inject(host: BrokerHost, partition: string): void
}
