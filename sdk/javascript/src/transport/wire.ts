/** The part of a Writable that a streamed response needs. The published types must not need @types/node. */
export interface BodySink {
  write(chunk: Uint8Array): boolean
  on(event: 'drain', listener: () => void): unknown
}

/** An encoded request, which is the same for all attempts. */
export interface WireRequest {
  readonly method: string
  readonly target: string
  readonly body: string | null
  readonly headers: Readonly<Record<string, string>>
  /** Receives the body of a 2xx response as it arrives. The response's `text` is then empty. */
  readonly sink?: BodySink | undefined
  /** Whether the request may go over the WebSocket, which carries no streams. */
  readonly isCall?: true
  /** Each of these signals cancels the request. */
  readonly signals: readonly (AbortSignal | undefined)[]
}

/** A complete response with any status. */
export interface WireResponse {
  readonly status: number
  readonly headers: Readonly<Record<string, string | string[] | undefined>>
  readonly text: string
}

/** The response to one attempt, or the reason why there was none. */
export type Outcome = WireResponse | { readonly error: Error; readonly wasSent: boolean }
