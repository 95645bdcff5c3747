import { connect, type Socket } from 'node:net'

const INBOX = '1'

/** A minimal NATS client with pipelining. Responses are matched to requests by order. */
export class NatsConnection {
  readonly #socket: Socket
  readonly #inbox: string
  readonly #pending: ((response: string) => void)[] = []
  readonly #subscriptions = new Map<string, (body: string) => void>()
  #text = ''

  private constructor(socket: Socket, name: string) {
    this.#socket = socket
    this.#inbox = `_INBOX.${name}`
    this.#subscriptions.set(INBOX, (response) => this.#pending.shift()!(response))
    socket.on('data', (chunk: Buffer) => this.#received(chunk.toString('latin1')))
    socket.write(`CONNECT {"verbose":false,"headers":true}\r\nSUB ${this.#inbox} ${INBOX}\r\n`)
  }

  /** Connects to a local NATS server. `name` must be unique per connection. */
  static async open(port: number, name: string): Promise<NatsConnection> {
    const socket = connect({ port, host: '127.0.0.1', noDelay: true })
    await new Promise<void>((resolve, reject) => socket.once('connect', resolve).once('error', reject))
    return new NatsConnection(socket, name)
  }

  /** Encodes a reusable frame for `request`. Each entry of `headers` is one header line. */
  frameOf(subject: string, body: string, headers: readonly string[] = []): string {
    if (headers.length === 0) return `PUB ${subject} ${this.#inbox} ${body.length}\r\n${body}\r\n`
    const head = `NATS/1.0\r\n${headers.join('\r\n')}\r\n\r\n`
    const sizes = `${head.length} ${head.length + body.length}`
    return `HPUB ${subject} ${this.#inbox} ${sizes}\r\n${head}${body}\r\n`
  }

  /** Resolves to the response. An error response crashes the process. */
  request(frame: string): Promise<string> {
    return new Promise((resolve) => {
      this.#pending.push(resolve)
      this.#socket.write(frame)
    })
  }

  /** Calls `onBody` for each message on the subject. */
  subscribe(subject: string, onBody: (body: string) => void): void {
    const id = String(this.#subscriptions.size + 1)
    this.#subscriptions.set(id, onBody)
    this.#socket.write(`SUB ${subject} ${id}\r\n`)
  }

  /**
   * Parses protocol lines. A payload follows `MSG SUBJECT ID [REPLY] SIZE` and `HMSG SUBJECT ID [REPLY]
   * HEAD-SIZE SIZE`.
   */
  #received(chunk: string): void {
    const text = this.#text + chunk
    let start = 0
    for (let end = text.indexOf('\r\n'); end >= 0; end = text.indexOf('\r\n', start)) {
      const line = text.slice(start, end)
      const words = line.split(' ')
      const [verb, , id] = words
      let next = end + 2
      if (verb === 'PING') this.#socket.write('PONG\r\n')
      if (verb === '-ERR') throw new Error(line)
      if (verb === 'MSG' || verb === 'HMSG') {
        const size = Number(words.at(-1))
        if (text.length < next + size + 2) break
        const body = text.slice(next + (verb === 'HMSG' ? Number(words.at(-2)) : 0), next + size)
        if (id === INBOX && body.includes('"error"')) throw new Error(body)
        this.#subscriptions.get(id!)!(body)
        next += size + 2
      }
      start = next
    }
    this.#text = text.slice(start)
  }
}
