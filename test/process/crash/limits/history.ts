/** One of a client's sequential rate limiter requests. All times come from the same clock. */
export type LimitOperation = {
  readonly sentMs: number /** Null if no response arrived. */
  respondedMs: number | null
} & (
  | { readonly kind: 'use'; readonly cost: number }
  /** Reads the usage. */
  | { readonly kind: 'read-usage'; used: number | null }
  /** Sets the limit, or deletes it if `limit` is null. */
  | { readonly kind: 'set'; readonly limit: number | null }
  /** Reads the limit. `limit` is null if it does not exist. */
  | { readonly kind: 'get'; limit: number | null }
)

/** The history of a client that shares no state, so that its own requests determine its responses. */
export interface LimitClientHistory {
  readonly name: string
  readonly operations: readonly LimitOperation[]
}
