import type { Socket } from 'node:net'
import type { Environment, Timer } from '../../base/environment.ts'

/** Shorter than the usual socket timeout of Redis clients, which is 5 s. */
const STALL_MS = 3_000

/** Detects that a client has stopped reading from its socket, as opposed to reading slowly. */
export class WriteStallDetector {
  isStalled = false
  #timer!: Timer

  constructor(socket: Socket, environment: Environment, onStall: () => void) {
    const watch = (sentBytes: number): void => {
      this.#timer = environment.setTimer(STALL_MS, () => {
        this.isStalled = sentBytesOf(socket) === sentBytes
        if (this.isStalled) onStall()
        else watch(sentBytesOf(socket))
      })
    }
    watch(sentBytesOf(socket))
  }

  stop(): void {
    this.#timer.cancel()
  }
}

/** Asks the handle, because the socket's own counters show no progress within a large write. */
function sentBytesOf(socket: Socket): number {
  const { _handle: handle } = socket as { _handle?: { bytesWritten: number; writeQueueSize: number } | null }
  return handle ? handle.bytesWritten - handle.writeQueueSize : socket.bytesWritten - socket.writableLength
}
