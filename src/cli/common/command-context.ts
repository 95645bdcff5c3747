import type { BrokerHttpClient } from './http/broker-http-client.ts'
import type { Io } from './io/io.ts'
import type { Output } from './io/output.ts'

/** The argument that the implementation of every command receives first. */
export interface CommandContext {
  readonly io: Io
  readonly json: boolean
  readonly output: Output
  /**
   * Returns a signal that aborts on SIGINT or SIGTERM. From this call until the command ends, neither
   * terminates the process.
   */
  interruptSignal(): AbortSignal
}

/** The context of a command that calls a broker's HTTP API. */
export interface HttpContext extends CommandContext {
  readonly http: BrokerHttpClient
}
