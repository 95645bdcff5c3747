import type { EventEmitter } from 'node:events'
import { rethrowAssertion } from './assert.ts'
import type { Environment } from './environment.ts'
import { LogThrottle } from './log-throttle.ts'
import { errorFields, type LogFields, type Logger } from './logger.ts'

/** A connection that an `ErrorBoundary` can close. A socket is one. */
export interface GuardedConnection {
  readonly remoteAddress?: string | undefined
  /** Closes the connection and frees its resources. Must be idempotent. */
  destroy(): void
}

/** The dependencies of a component that serves connections. */
export interface ErrorBoundaryOptions {
  readonly environment: Environment
  readonly logger: Logger
  /** The boundary that all listeners of a broker share. Default: a new one. */
  readonly errorBoundary?: ErrorBoundary | undefined
}

/**
 * Confines an unexpected exception to the connection or request that caused it, so that no input can stop the
 * broker (ADR 10). Every method rethrows an `AssertionError`, because replicated or stored state is then wrong.
 */
export class ErrorBoundary {
  /** The number of exceptions so far, including those whose log line was suppressed. */
  count = 0
  readonly #log: LogThrottle

  private constructor({ logger, environment }: ErrorBoundaryOptions) {
    this.#log = new LogThrottle(logger, environment)
  }

  static of(options: ErrorBoundaryOptions): ErrorBoundary {
    return options.errorBoundary ?? new ErrorBoundary(options)
  }

  /** Counts an exception and logs its stack. The caller must fail the request or close its connection. */
  report(error: unknown, message: string, fields: LogFields = {}): void {
    rethrowAssertion(error)
    this.count++
    this.#log.log('error', message, { ...fields, ...errorFields(error) })
  }

  /** Reports an exception and closes the connection. */
  close(connection: GuardedConnection, error: unknown): void {
    const fields = { client: connection.remoteAddress }
    this.report(error, 'internal broker error: closing the connection', fields)
    try {
      connection.destroy()
    } catch (cause) {
      this.report(cause, 'internal broker error while closing a connection', fields)
    }
  }

  /** Runs synchronous `work`, and closes the connection if it throws. */
  run(connection: GuardedConnection, work: () => void): void {
    try {
      work()
    } catch (error) {
      this.close(connection, error)
    }
  }

  /**
   * Closes the connection if any listener of `emitter` throws, or if an 'error' event has no listener. This
   * also covers the listeners that Node.js and libraries add.
   */
  guard(emitter: EventEmitter, connection: GuardedConnection): void {
    const { emit } = Object.getPrototypeOf(emitter) as EventEmitter
    emitter.emit = (...args) => {
      try {
        return emit.apply(emitter, args)
      } catch (error) {
        this.close(connection, error)
        return true
      }
    }
  }

  /** Wraps a server's 'connection' listener. The listener and all events of each socket are guarded. */
  accept<Socket extends EventEmitter & GuardedConnection>(onSocket: (socket: Socket) => void) {
    return (socket: Socket): void => {
      this.guard(socket, socket)
      this.run(socket, () => onSocket(socket))
    }
  }
}
