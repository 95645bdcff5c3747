import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { onTestFinished, vi } from 'vitest'
import { readS3Request, S3Bucket, type S3Reply, type S3Request } from './s3-bucket.ts'
import type { S3Habits } from './s3-habits.ts'

/** A reply replaces the bucket's. With `lose response`, the request takes effect and its connection closes. */
type Interception = S3Reply | 'lose response' | undefined

/**
 * Until the test ends, gives the AWS SDK dummy credentials and `variables`, and hides the machine's own AWS settings and
 * its metadata service.
 */
export function stubAwsVariables(variables: Readonly<Record<string, string | undefined>> = {}): void {
  for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) vi.stubEnv(name, undefined)
  const all = {
    AWS_ACCESS_KEY_ID: 'dummy',
    AWS_SECRET_ACCESS_KEY: 'dummy',
    AWS_CONFIG_FILE: '/dev/null',
    AWS_SHARED_CREDENTIALS_FILE: '/dev/null',
    AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED: 'true',
    AWS_EC2_METADATA_DISABLED: 'true',
    ...variables,
  }
  for (const [name, value] of Object.entries(all)) vi.stubEnv(name, value)
  onTestFinished(() => void vi.unstubAllEnvs())
}

/** Serves an `S3Bucket` on the loopback interface, under any bucket name. */
export class ImitatedS3Server {
  readonly bucket: S3Bucket
  readonly requests: S3Request[] = []
  /** Runs before a request takes effect, and can delay it. */
  intercept: (request: S3Request) => Interception | Promise<Interception> = () => undefined
  readonly #habits: S3Habits
  readonly #lostKinds = new Set<string>()
  readonly #server = createServer({ keepAliveTimeout: 0 }, (message, response) => {
    this.#handle(message, response).catch(() => response.destroy())
  })

  private constructor(habits: S3Habits) {
    this.#habits = habits
    this.bucket = new S3Bucket(habits)
  }

  /** Starts a server that stops when the test ends, and calls `stubAwsVariables` with the store's region. */
  static async start(habits: S3Habits = {}): Promise<ImitatedS3Server> {
    const server = new ImitatedS3Server(habits)
    stubAwsVariables({ AWS_REGION: habits.region })
    onTestFinished(() => server.#server.close().closeAllConnections())
    await once(server.#server.listen(0, '127.0.0.1'), 'listening')
    return server
  }

  get endpoint(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  /** Returns the location of a repository, or a value for `remote.storage.url`. */
  url(prefix: string): string {
    return `s3://bucket/${prefix}?endpoint=${this.endpoint}`
  }

  async #handle(message: IncomingMessage, response: ServerResponse): Promise<void> {
    const request = await readS3Request(message)
    this.requests.push(request)
    const interception = await this.intercept(request)
    const [status, body, headers] =
      typeof interception === 'object' ? interception : this.bucket.apply(request)
    if (interception === 'lose response' || (status < 300 && this.#losesResponseTo(request)))
      response.destroy()
    else response.writeHead(status, { ...headers, 'content-length': Buffer.byteLength(body) }).end(body)
  }

  #losesResponseTo({ method, key, query, headers }: S3Request): boolean {
    if (!this.#habits.losesResponses || method === 'GET' || method === 'HEAD') return false
    // Names that differ only in numbers and IDs are of one kind.
    const name = key.replace(/[\w-]*\d[\w-]*/g, '')
    const kind = [method, name, 'if-match' in headers, ...query.keys()].join()
    if (this.#lostKinds.has(kind)) return false
    this.#lostKinds.add(kind)
    return true
  }
}
