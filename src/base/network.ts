import type { DirectReader } from './socket-direct-read.ts'

/**
 * Receives the data of a `NetworkConnection`. Its methods are called from the event loop, never from within a
 * call to the connection.
 */
export interface ConnectionReader extends DirectReader {
  /**
   * Called last, when the peer has closed the connection or the connection has failed with `reason`. Not
   * called after `destroy`.
   */
  onClose(reason: Error | null): void
}

/**
 * A real or simulated TCP connection. Data arrives in order, intact and once. If the connection fails, the
 * sender cannot know how much arrived.
 */
export interface NetworkConnection {
  /** The peer's address, as host:port. */
  readonly remoteAddress: string
  /** The number of written bytes that the kernel has not accepted yet. */
  readonly bufferedBytes: number
  /** Starts reading. Until then, neither data nor a close is reported. Call once. */
  start(reader: ConnectionReader): void
  /**
   * Writes the buffers in order. Do not modify them until `onWritten` is called. That happens exactly once,
   * asynchronously, when the kernel has accepted the data or the connection has closed.
   */
  write(buffers: readonly Buffer[], onWritten: () => void): void
  /** Closes the connection immediately, and discards data that the kernel has not accepted. */
  destroy(): void
}

/** A listening TCP socket. */
export interface NetworkListener {
  readonly port: number
  /** Stops accepting connections. Already accepted connections stay open. */
  close(): Promise<void>
}

/**
 * An abstraction of TCP that lets entire clusters run on a simulated network. Errors have Node.js error
 * codes.
 */
export interface Network {
  /** Listens on `host` and `port`. Port 0 selects a free port. Rejects if the address cannot be bound. */
  listen(
    host: string,
    port: number,
    onConnection: (connection: NetworkConnection) => void,
  ): Promise<NetworkListener>
  /** Opens a connection. Rejects if it is refused or is not established within `timeoutMs`. */
  connect(host: string, port: number, timeoutMs: number): Promise<NetworkConnection>
}
