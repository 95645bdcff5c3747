import type { ByteAccount } from '../../base/byte-account.ts'
import type { ByteBudget } from '../../base/byte-budget.ts'
import type { Environment } from '../../base/environment.ts'
import type { LogThrottle } from '../../base/log-throttle.ts'
import type { FileRegionSender } from './file-region-sender.ts'
import type { FrameBufferPool } from './frame-buffer-pool.ts'
import type { RequestDispatcher } from './request-dispatcher.ts'
import type { SaslServerOptions } from './sasl-server-authenticator.ts'
import type { TrafficCounters } from './traffic-counters.ts'
import type { UnreadResponseLimiter } from './unread-response-limiter.ts'

/** The dependencies and limits shared by all connections of one Kafka listener. */
export interface KafkaConnectionContext {
  readonly listenerName: string
  readonly dispatcher: RequestDispatcher
  /** Limits the bytes of requests in memory. */
  readonly budget: ByteBudget
  /**
   * A separate request memory budget for unauthenticated clients, so that they cannot starve other clients.
   */
  readonly unauthenticatedBudget: ByteBudget
  /** Tracks the memory retained by parked requests, such as long polls. */
  readonly waiting: ByteAccount
  readonly unread: UnreadResponseLimiter
  readonly memory: FrameBufferPool
  readonly traffic: TrafficCounters
  /** Whether sockets read directly into the buffers of `memory`, if Node supports it. */
  readonly readsDirectly: boolean
  readonly sender: FileRegionSender
  readonly environment: Environment
  readonly log: LogThrottle
  readonly frameBytesMax: number
  /** The SASL configuration, or null if the listener does not use SASL. */
  readonly login: SaslServerOptions | null
  readonly idleMsMax: number
}
