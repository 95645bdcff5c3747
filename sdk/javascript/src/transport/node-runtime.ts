import { createHash, randomUUID } from 'node:crypto'
import { setMaxListeners } from 'node:events'
import { hostname } from 'node:os'
import { setImmediate } from 'node:timers'
import { shared } from '../package-copies.ts'
import { type ClientTime, SYSTEM_TIME } from '../time.ts'

/** The clock, timers and event loop of a `Millrace` client. Replace them in tests. */
export interface ClientRuntime extends ClientTime {
  /** Runs `callback` after the I/O events of the current event loop iteration. */
  defer(callback: () => void): void
  /** Replaces the network, and returns the body of each response. */
  respond?(request: LocalRequest): Promise<object>
}

/** A request that stays in the process. `operation` is the method and the path template. */
export interface LocalRequest {
  readonly operation: string
  readonly path: Record<string, string> | undefined
  readonly query: object | undefined
  readonly json: string | undefined
  readonly idempotencyKey?: string | undefined
  readonly signal?: AbortSignal | undefined
}

export const NODE_RUNTIME: ClientRuntime = {
  ...SYSTEM_TIME,
  // Jest's jsdom environment removes the global of this name.
  defer: (callback) => void setImmediate(callback),
}

/** Turns off Node's warning about the number of a signal's listeners. */
export function allowManyListeners(signal: AbortSignal): void {
  try {
    setMaxListeners(0, signal)
  } catch {
    // A test environment such as jsdom has its own AbortSignal, which has no such warning.
  }
}

export function uniqueId(): string {
  return randomUUID()
}

/** Returns the wall-clock time as an RFC 3339 timestamp. */
export function currentTimestamp(): string {
  return new Date().toISOString()
}

export function sha256Hex(text: string): string {
  return createHash('sha256').update(text).digest('hex')
}

/** Containers can share both a host name and a process ID. */
const PROCESS_SUFFIX = shared('process-suffix', uniqueId().slice(0, 8))

/** Returns the default owner of this process's locks and job leases. */
export function processName(): string {
  return `${hostname()}:${process.pid}:${PROCESS_SUFFIX}`
}

/** Logs an error that no caller can catch, if the application has set no `onError` callback. */
export function logError(context: string, error: unknown): void {
  console.error(`millrace: ${context}:`, error)
}

/** Logs an error that a retry may resolve, below the level that error trackers report. */
export function logWarning(context: string, error: unknown): void {
  console.warn(`millrace: ${context}:`, error)
}
