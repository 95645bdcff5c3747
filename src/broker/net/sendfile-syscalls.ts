import { closeSync } from 'node:fs'
import { createRequire } from 'node:module'
import { endianness } from 'node:os'
import { tryOrNull } from '../../base/errors.ts'

/**
 * The system calls that `FileRegionSender` needs. File descriptors must be open during a call and are not
 * retained.
 */
export interface SendfileSyscalls {
  /**
   * Calls sendfile(2) on the calling thread. Never blocks on the socket, but blocks on the disk if the data
   * is not in the page cache. Returns the bytes sent, which are fewer than requested if the socket is full,
   * or -1 if none were sent.
   */
  sendSync(socketFd: number, fileFd: number, position: number, byteLength: number): number
  /** Calls sendfile(2) on the thread pool. Both descriptors must stay open until `done` is called. */
  send(
    socketFd: number,
    fileFd: number,
    position: number,
    byteLength: number,
    done: (sentBytes: number) => void,
  ): void
  /**
   * Returns whether the page at `position` is in the page cache, or false if the kernel cannot report that.
   */
  isCached(fileFd: number, position: number): boolean
  /**
   * Fills `target` from the page cache. Returns false if part of the range is not cached. `target` must come
   * from `allocUnsafeSlow`.
   */
  readCached(fileFd: number, target: Buffer, position: number): boolean
  /** Sets the socket's send buffer size (SO_SNDBUF, which Linux doubles). Returns false on failure. */
  setSendBuffer(socketFd: number, byteLength: number): boolean
  /** Duplicates a file descriptor. Returns -1 on failure. */
  duplicate(fd: number): number
  close(fd: number): void
}

type Koffi = typeof import('koffi')

/**
 * The size of the ordinary write that follows when sendfile finds the socket full. The write's callback
 * signals that the socket is writable again.
 */
export const DRAIN_PROBE_BYTES = 4096

const F_DUPFD_CLOEXEC = 1030
const SOL_SOCKET = 1
const SO_SNDBUF = 7
const RWF_NOWAIT = 8
/** An iovec: an address and a length, 8 bytes each. */
const IOVEC_BYTES = 16
/** V8 stores smaller typed arrays on its moving heap, but the kernel needs memory at a fixed address. */
const PINNED_BYTES_MIN = 128

/** The architectures on which plain off_t is 64 bits wide. */
const ARCHITECTURES: ReadonlySet<string> = new Set(['x64', 'arm64', 'riscv64', 'loong64'])

let loaded: SendfileSyscalls | null | undefined

/**
 * Returns the native bindings, which are loaded through koffi on first use, or null if Linux sendfile(2) is
 * unavailable.
 */
export function loadSendfileSyscalls(): SendfileSyscalls | null {
  if (loaded === undefined) loaded = tryLoad()
  return loaded
}

function tryLoad(): SendfileSyscalls | null {
  if (process.platform !== 'linux' || endianness() !== 'LE' || !ARCHITECTURES.has(process.arch)) return null
  return tryOrNull(() => bindCalls(createRequire(import.meta.url)('koffi')))
}

function bindCalls(koffi: Koffi): SendfileSyscalls {
  const libc = koffi.load(null)
  const sendfile = libc.func('int64 sendfile(int out, int in, void *offset, uint64 count)')
  const fcntl = libc.func('int fcntl(int fd, int command, ...)')
  const setsockopt = libc.func('int setsockopt(int fd, int level, int name, void *value, uint32 length)')
  const syncOffset = pinnedOffset()
  return {
    sendSync(socketFd, fileFd, position, byteLength) {
      writeOffset(syncOffset, position)
      return Number(sendfile(socketFd, fileFd, syncOffset, byteLength))
    },
    send(socketFd, fileFd, position, byteLength, done) {
      const offset = pinnedOffset()
      writeOffset(offset, position)
      sendfile.async(socketFd, fileFd, offset, byteLength, (error: unknown, sentBytes: unknown) =>
        done(error === null && offset.length > 0 ? Number(sentBytes) : -1),
      )
    },
    ...bindCachedReads(koffi, libc),
    setSendBuffer(socketFd, byteLength) {
      const value = pinnedOffset()
      value[0] = byteLength
      return Number(setsockopt(socketFd, SOL_SOCKET, SO_SNDBUF, value, value.BYTES_PER_ELEMENT)) === 0
    },
    duplicate: (fd) => Number(fcntl(fd, F_DUPFD_CLOEXEC, 'int', 0)),
    close: (fd) => closeSync(fd),
  }
}

/** Binds non-blocking reads through preadv2(2), which requires glibc 2.26 or musl 1.2.5. */
function bindCachedReads(
  koffi: Koffi,
  libc: ReturnType<Koffi['load']>,
): Pick<SendfileSyscalls, 'isCached' | 'readCached'> {
  try {
    const preadv2 = libc.func('int64 preadv2(int fd, void *vector, int count, int64 offset, int flags)')
    // The target byte follows the iovec in the same buffer. A buffer referenced only by address would be
    // garbage collected.
    const probe = Buffer.allocUnsafeSlow(PINNED_BYTES_MIN)
    probe.writeBigUInt64LE(koffi.address(probe) + BigInt(IOVEC_BYTES), 0)
    probe.writeBigUInt64LE(1n, 8)
    const iovec = Buffer.allocUnsafeSlow(PINNED_BYTES_MIN)
    return {
      isCached: (fileFd, position) => Number(preadv2(fileFd, probe, 1, position, RWF_NOWAIT)) === 1,
      readCached(fileFd, target, position) {
        iovec.writeBigUInt64LE(koffi.address(target), 0)
        iovec.writeBigUInt64LE(BigInt(target.length), 8)
        return Number(preadv2(fileFd, iovec, 1, position, RWF_NOWAIT)) === target.length
      },
    }
  } catch {
    return { isCached: () => false, readCached: () => false }
  }
}

function pinnedOffset(): Uint32Array {
  return new Uint32Array(PINNED_BYTES_MIN / 4)
}

function writeOffset(offset: Uint32Array, position: number): void {
  offset[0] = position
  offset[1] = Math.floor(position / 4294967296)
}
