import type { ApiName } from '../../../protocol/api.ts'
import type { RequestContext } from '../handler.ts'

/** The quota hooks that the dispatcher calls for every request (KIP-13, KIP-124). */
export interface RequestQuotas {
  /** Whether any quota is configured. If false, the dispatcher skips the hooks. */
  readonly isActive: boolean
  /** Charges the event loop time spent on a request. */
  recordRequestTime(request: RequestContext, api: ApiName, ms: number): void
  /** Charges a request just before its response is sent, and returns the client's throttle time in ms. */
  recordAndGetThrottleMs(request: RequestContext, api: ApiName, requestBytes: number): number
}

export const NO_QUOTAS: RequestQuotas = {
  isActive: false,
  recordRequestTime() {},
  recordAndGetThrottleMs: () => 0,
}
