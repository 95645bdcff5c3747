import type { Socket } from 'node:net'
import { precondition } from '../../base/assert.ts'
import { BufferPool } from '../../base/buffer-pool.ts'
import { ByteBudget } from '../../base/byte-budget.ts'
import type { FileRegion } from '../../base/byte-source.ts'
import { asError } from '../../base/errors.ts'
import { DRAIN_PROBE_BYTES, loadSendfileSyscalls, type SendfileSyscalls } from './sendfile-syscalls.ts'

/**
 * The bytes per sendfile call on the event loop thread, for data in the page cache. A call takes about 40 us.
 */
const HOT_STEP_BYTES = 256 * 1024
/** The bytes per sendfile call on the thread pool, for data that must be read from disk. */
const COLD_STEP_BYTES = 1024 * 1024
/**
 * The distance between page cache probes. An uncached gap between two probes takes well under 10 ms to read.
 */
const PROBE_STEP_BYTES = 64 * 1024
/** A transfer yields to the event loop after sending this many bytes. */
const YIELD_AFTER_BYTES = 1024 * 1024
/** The chunk size of the read-and-write fallback. */
const COPY_BYTES = 256 * 1024
/**
 * The maximum number of concurrent sendfile calls on the thread pool, which log writes and fsyncs also use.
 */
const COLD_CALLS_MAX = 2
/**
 * After this many consecutive calls send nothing to a socket that was just writable, sendfile is assumed not
 * to work for the file.
 */
const SENDFILE_FAILURES_MAX = 3
const SPARE_BUFFERS_MAX = 8

/** A file ended before the end of the region being sent, so the response cannot be completed. */
export class RegionTruncatedError extends Error {
  override readonly name = 'RegionTruncatedError'
}

/** The progress of sending a file region. `sentBytes` stops growing if the client stops reading. */
export interface RegionTransfer {
  readonly sentBytes: number
}

type TransferDone = (error: Error | null) => void

/**
 * Sends file regions to sockets. Uses zero-copy sendfile(2) if both sides have a file descriptor, and
 * otherwise copies through a buffer. One instance serves the whole process, limits concurrent disk-bound
 * calls and pools the copy buffers.
 */
export class FileRegionSender {
  readonly #syscalls: SendfileSyscalls | null | undefined
  /** The bytes sent with sendfile(2). */
  sendfileBytes = 0
  /**
   * The bytes copied through a buffer, including the small writes that wait for a full socket between
   * sendfile calls.
   */
  copiedBytes = 0
  /** Counts calls, not bytes. */
  readonly #diskSlots = new ByteBudget(COLD_CALLS_MAX)
  readonly #spareBuffers = new BufferPool(SPARE_BUFFERS_MAX * COPY_BYTES)

  /**
   * Creates a sender of file regions to sockets. If `syscalls` is null, it copies through a buffer instead of
   * using sendfile(2). Default: the native bindings, which are loaded on first use.
   */
  constructor(syscalls?: SendfileSyscalls | null) {
    this.#syscalls = syscalls
  }

  get syscalls(): SendfileSyscalls | null {
    return this.#syscalls === undefined ? loadSendfileSyscalls() : this.#syscalls
  }

  /**
   * Sends a file region and calls `done` exactly once, possibly synchronously. The socket's write buffer must
   * be empty, and no other code may write to the socket before `done`. The caller still owns the region and
   * must not release it before `done`, even if the socket is destroyed.
   */
  send(socket: Socket, region: FileRegion, done: TransferDone): RegionTransfer {
    precondition(socket.writableLength === 0, 'the socket write buffer must be empty before sendfile')
    const transfer = new Transfer(this, socket, region, done)
    transfer.start()
    return transfer
  }

  /** Sets SO_SNDBUF on a plaintext socket. Does nothing if that is unsupported. */
  setSendBuffer(socket: Socket, byteLength: number): void {
    const socketFd = socketDescriptor(socket)
    if (socketFd >= 0) this.syscalls?.setSendBuffer(socketFd, byteLength)
  }

  /** Runs `call` once fewer than COLD_CALLS_MAX calls are waiting for the disk. @internal */
  acquireDiskSlot(call: () => void): void {
    if (this.#diskSlots.acquire(1, call)) call()
  }

  /** @internal */
  releaseDiskSlot(): void {
    this.#diskSlots.release(1)
  }

  /** @internal */
  borrowBuffer(): Buffer {
    return this.#spareBuffers.acquire(COPY_BYTES)
  }

  /** @internal */
  returnBuffer(buffer: Buffer): void {
    this.#spareBuffers.release(buffer)
  }
}

class Transfer implements RegionTransfer {
  sentBytes = 0
  readonly #sender: FileRegionSender
  readonly #socket: Socket
  readonly #region: FileRegion
  readonly #done: TransferDone
  #syscalls: SendfileSyscalls | null
  #buffer: Buffer | null = null
  #sendfileFailures = 0
  #copyingBytes = 0
  /** The bytes copied since the transfer last yielded to the event loop. */
  #bytesSinceYield = 0

  constructor(sender: FileRegionSender, socket: Socket, region: FileRegion, done: TransferDone) {
    this.#sender = sender
    this.#socket = socket
    this.#region = region
    this.#done = done
    this.#syscalls = region.fd >= 0 && socketDescriptor(socket) >= 0 ? sender.syscalls : null
  }

  readonly start = (): void => {
    if (this.#socket.destroyed) {
      this.#finish(socketClosedError())
      return
    }
    if (this.sentBytes === this.#region.byteLength) {
      this.#finish(null)
      return
    }
    if (this.#syscalls === null) {
      this.#copy(COPY_BYTES)
      return
    }
    let bytesSinceYield = 0
    while (this.sentBytes < this.#region.byteLength) {
      if (bytesSinceYield >= YIELD_AFTER_BYTES) {
        setImmediate(this.start)
        return
      }
      const stepBytes = Math.min(HOT_STEP_BYTES, this.#region.byteLength - this.sentBytes)
      if (!this.#isCached(this.#syscalls, stepBytes)) {
        this.#sender.acquireDiskSlot(this.#sendCold)
        return
      }
      const socketFd = socketDescriptor(this.#socket)
      if (socketFd < 0) {
        this.#copy(COPY_BYTES)
        return
      }
      const position = this.#region.position + this.sentBytes
      const sentBytes = this.#syscalls.sendSync(socketFd, this.#region.fd, position, stepBytes)
      if (!this.#recordSent(sentBytes, stepBytes)) return
      bytesSinceYield += sentBytes
    }
    this.#finish(null)
  }

  #isCached(syscalls: SendfileSyscalls, byteLength: number): boolean {
    const position = this.#region.position + this.sentBytes
    for (let ahead = 0; ahead < byteLength; ahead += PROBE_STEP_BYTES)
      if (!syscalls.isCached(this.#region.fd, position + ahead)) return false
    return syscalls.isCached(this.#region.fd, position + byteLength - 1)
  }

  /**
   * Sends uncached data on the thread pool. Duplicates the socket's descriptor, because the original could be
   * closed and reused for another file during the call.
   */
  readonly #sendCold = (): void => {
    const syscalls = this.#syscalls
    precondition(syscalls !== null, 'sendfile must be available before it is used')
    const socketFd = socketDescriptor(this.#socket)
    const duplicateFd = socketFd < 0 ? -1 : syscalls.duplicate(socketFd)
    if (duplicateFd < 0) {
      this.#sender.releaseDiskSlot()
      if (this.#socket.destroyed) this.#finish(socketClosedError())
      else this.#copy(COPY_BYTES)
      return
    }
    const stepBytes = Math.min(COLD_STEP_BYTES, this.#region.byteLength - this.sentBytes)
    const position = this.#region.position + this.sentBytes
    syscalls.send(duplicateFd, this.#region.fd, position, stepBytes, (sentBytes) => {
      syscalls.close(duplicateFd)
      this.#sender.releaseDiskSlot()
      if (this.#recordSent(sentBytes, stepBytes)) this.start()
    })
  }

  /**
   * Records the result of a sendfile call. Returns false after a short write, in which case the transfer has
   * failed or continues with a buffered write.
   */
  #recordSent(sentBytes: number, requestedBytes: number): boolean {
    if (sentBytes > 0) {
      this.sentBytes += sentBytes
      this.#sender.sendfileBytes += sentBytes
      this.#sendfileFailures = 0
      if (sentBytes === requestedBytes) return true
    } else if (++this.#sendfileFailures >= SENDFILE_FAILURES_MAX) {
      this.#syscalls = null
    }
    if (this.#socket.destroyed) this.#finish(socketClosedError())
    else this.#copy(this.#syscalls === null ? COPY_BYTES : DRAIN_PROBE_BYTES)
    return false
  }

  #copy(byteLengthMax: number): void {
    this.#buffer ??= this.#sender.borrowBuffer()
    const byteLength = Math.min(byteLengthMax, this.#region.byteLength - this.sentBytes)
    const target = this.#buffer.subarray(0, byteLength)
    const { fd, position } = this.#region
    // Read synchronously if possible: during a thread pool read, the client would drain the socket and sit
    // idle.
    const read = this.#sender.syscalls?.readCached
    if (
      fd >= 0
        ? read?.(fd, target, position + this.sentBytes)
        : read && this.#region.decodeCached?.(read, target, this.sentBytes)
    ) {
      this.#writeCopy(byteLength)
      return
    }
    this.#region
      .read(target, this.sentBytes)
      .then(this.#writeCopy, (error: unknown) => this.#finish(asError(error)))
  }

  readonly #writeCopy = (byteLength: number): void => {
    if (this.#socket.destroyed) {
      this.#finish(socketClosedError())
      return
    }
    if (byteLength <= 0) {
      this.#finish(new RegionTruncatedError('the segment file ended before the requested byte range'))
      return
    }
    this.#copyingBytes = byteLength
    this.#socket.write(this.#buffer!.subarray(0, byteLength), this.#onCopyWritten)
  }

  readonly #onCopyWritten = (error?: Error | null): void => {
    if (error) {
      this.#finish(error)
      return
    }
    this.sentBytes += this.#copyingBytes
    this.#sender.copiedBytes += this.#copyingBytes
    this.#bytesSinceYield += this.#copyingBytes
    if (this.#bytesSinceYield < YIELD_AFTER_BYTES) this.start()
    else {
      this.#bytesSinceYield = 0
      setImmediate(this.start)
    }
  }

  #finish(error: Error | null): void {
    if (this.#buffer !== null) this.#sender.returnBuffer(this.#buffer)
    this.#buffer = null
    this.#done(error)
  }
}

/**
 * Returns the file descriptor of a plaintext socket, or -1 if the socket is closed, is not a real socket or
 * uses TLS. Writing to a TLS socket's descriptor would bypass encryption.
 */
function socketDescriptor(socket: Socket): number {
  if (socket.destroyed || 'encrypted' in socket || !('_handle' in socket)) return -1
  const handle: unknown = socket._handle
  if (typeof handle !== 'object' || handle === null || !('fd' in handle)) return -1
  return typeof handle.fd === 'number' ? handle.fd : -1
}

function socketClosedError(): Error {
  return new Error('the socket closed while segment data was being sent')
}
