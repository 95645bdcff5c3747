import { ByteCollector } from '../base/byte-collector.ts'

const STATUS_LINE = /^HTTP\/\d(?:\.\d)? +([1-9]\d\d)(?:[ \t]|\r?$)/
const PRINTABLE_HEADER = /(?<=\n)([\w-]+):([\t -~]*)\r?\n/g
/** Limits the status lines and headers of one request's responses, including interim (1xx) responses. */
const HEAD_BYTES_MAX = 32 * 1024
const CR = 0x0d
const LF = 0x0a
const SWITCHING_PROTOCOLS = 101
const FINAL_STATUS_MIN = 200

function isEmptyLine(bytes: Buffer, start: number): boolean {
  return bytes[bytes[start] === CR ? start + 1 : start] === LF
}

/**
 * Finds the final status line of one request, and skips interim responses. undici reports a status only after
 * valid headers, and rejects `100 Continue`. It still parses the final response strictly, so only a well-formed
 * one leaves its connection open.
 */
export class ResponseHead {
  status = 0
  readonly #onFinalStatus: () => void
  readonly #received = new ByteCollector()
  #statusLineStart = 0
  #lineStart = 0

  constructor(onFinalStatus: () => void) {
    this.#onFinalStatus = onFinalStatus
  }

  /** The printable headers that have arrived completely, by lowercase name. */
  get headers(): Record<string, string> {
    const text = this.#received.bytes.toString('latin1', this.#statusLineStart, this.#lineStart)
    const headers = [...text.matchAll(PRINTABLE_HEADER)]
    return Object.fromEntries(headers.map(([, name, value]) => [name!.toLowerCase(), value!.trim()]))
  }

  /** Takes the next bytes. Once the final headers have ended, returns all bytes from their status line on. */
  add(chunk: Buffer): Buffer | 'incomplete' | 'invalid' {
    this.#received.add(chunk)
    const { bytes } = this.#received
    for (;;) {
      const start = this.#lineStart
      const end = bytes.indexOf(LF, start)
      if (end < 0 || end >= HEAD_BYTES_MAX) return bytes.length < HEAD_BYTES_MAX ? 'incomplete' : 'invalid'
      this.#lineStart = end + 1
      if (isEmptyLine(bytes, start)) {
        if (this.status >= FINAL_STATUS_MIN) return bytes.subarray(this.#statusLineStart)
        this.status = 0
      } else if (this.status === 0) {
        this.status = Number(STATUS_LINE.exec(bytes.toString('latin1', start, end))?.[1] ?? 0)
        this.#statusLineStart = start
        if (this.status === 0 || this.status === SWITCHING_PROTOCOLS) return 'invalid'
        if (this.status >= FINAL_STATUS_MIN) this.#onFinalStatus()
      }
    }
  }
}
