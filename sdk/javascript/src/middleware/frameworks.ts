import type { Millrace } from '../millrace.ts'
import { type RateLimitOptions, RequestLimiter } from './request-limiter.ts'

// These types describe only what the middleware uses, so that the package needs none of the frameworks.

interface NodeRequest {
  readonly ip?: string | undefined
  readonly headers: Readonly<Record<string, string | string[] | undefined>>
  readonly socket: { readonly remoteAddress?: string | undefined }
}

interface NodeResponse {
  statusCode: number
  readonly closed: boolean
  setHeader(name: string, value: string): unknown
  end(body: string): unknown
  once(event: 'close', listener: () => void): unknown
}

interface ExpressRequest extends NodeRequest {
  get(header: string): string | undefined
}

interface FastifyReply {
  readonly raw: NodeResponse
  headers(values: Readonly<Record<string, string>>): unknown
  code(status: number): { send(body: string): unknown }
}

interface HonoContext {
  readonly env: unknown
  readonly req: { readonly path: string; header(name: string): string | undefined }
  header(name: string, value: string): void
  newResponse(body: string, status: 429 | 503, headers: Record<string, string>): Response
}

/**
 * Returns Express middleware that sets the RateLimit headers, and responds with 429 over the limit. The default
 * key is `request.ip`, which follows Express's `trust proxy` setting.
 */
export function expressRateLimit<Request extends ExpressRequest>(
  client: Pick<Millrace, 'limits'>,
  options: RateLimitOptions<Request>,
) {
  const limiter = new RequestLimiter(client, options, nodeAddress)
  return (request: Request, response: NodeResponse, next: (error?: unknown) => void): void => {
    limiter
      .decide(request)
      .then(({ headers, rejection, release }) => {
        if (release !== undefined) whenClosed(response, release)
        for (const name in headers) response.setHeader(name, headers[name]!)
        if (rejection === undefined) return next()
        response.statusCode = rejection.status
        response.end(rejection.body)
      })
      .catch(next)
  }
}

/**
 * Returns a Fastify `onRequest` or `preHandler` hook that sets the RateLimit headers, and responds with 429 over the
 * limit. The default key is `request.ip`, which follows Fastify's `trustProxy` option.
 */
export function fastifyRateLimit<Request extends NodeRequest>(
  client: Pick<Millrace, 'limits'>,
  options: RateLimitOptions<Request>,
) {
  const limiter = new RequestLimiter(client, options, nodeAddress)
  // Without NoInfer, a route's options infer `never` as the request type.
  return (request: NoInfer<Request>, reply: FastifyReply, done: (error?: Error) => void): void => {
    limiter
      .decide(request)
      .then(({ headers, rejection, release }) => {
        if (release !== undefined) whenClosed(reply.raw, release)
        reply.headers(headers)
        if (rejection === undefined) done()
        else reply.code(rejection.status).send(rejection.body)
      })
      .catch(done)
  }
}

/**
 * Returns Hono middleware that sets the RateLimit headers, and responds with 429 over the limit. The default key is
 * the address of the connection, which requires `@hono/node-server`.
 */
export function honoRateLimit<Context extends HonoContext>(
  client: Pick<Millrace, 'limits'>,
  options: RateLimitOptions<Context>,
) {
  const limiter = new RequestLimiter(client, options, honoAddress)
  return async (context: Context, next: () => Promise<void>): Promise<Response | undefined> => {
    const { headers, rejection, release } = await limiter.decide(context)
    if (rejection !== undefined) return context.newResponse(rejection.body, rejection.status, headers)
    await next().finally(release)
    // Headers that are set earlier would be lost if the handler returns its own Response.
    for (const name in headers) context.header(name, headers[name]!)
  }
}

/**
 * Wraps a handler of Web-standard requests, such as a Next.js route handler. The wrapper sets the RateLimit headers,
 * and responds with 429 over the limit. A `Request` has no client address, so pass `key` or `descriptor`.
 */
export function withRateLimit<
  WebRequest extends Request,
  Rest extends unknown[],
  Result extends Response | undefined,
>(
  client: Pick<Millrace, 'limits'>,
  options: RateLimitOptions<WebRequest>,
  handler: (request: WebRequest, ...rest: Rest) => Result | Promise<Result>,
) {
  function requireKey(): never {
    throw new TypeError('a Request has no client address: pass the option key, and always return a key')
  }
  const limiter = new RequestLimiter(client, options, requireKey)
  if ((options.key ?? options.descriptor) === undefined) requireKey()
  return async (request: WebRequest, ...rest: Rest): Promise<Response | Result> => {
    const { headers, rejection, release } = await limiter.decide(request)
    if (rejection !== undefined) return new Response(rejection.body, { status: rejection.status, headers })
    try {
      const response = await handler(request, ...rest)
      // Next.js's proxy can return nothing, to let a request continue.
      return response && withHeaders(response, headers)
    } finally {
      release?.()
    }
  }
}

/** Sets the headers of a response, or of a copy if they are immutable, as those of a redirect are. */
function withHeaders(response: Response, headers: Readonly<Record<string, string>>): Response {
  const setIn = (target: Response) => {
    for (const name in headers) target.headers.set(name, headers[name]!)
    return target
  }
  try {
    return setIn(response)
  } catch {
    return setIn(new Response(response.body, response))
  }
}

function nodeAddress(request: NodeRequest): string | undefined {
  return request.ip ?? request.socket.remoteAddress
}

function honoAddress({ env }: HonoContext): string | undefined {
  const { incoming }: { incoming?: NodeRequest } = env ?? {}
  if (incoming !== undefined) return nodeAddress(incoming)
  throw new TypeError("the client's address is unknown without @hono/node-server: pass the option key")
}

/** Calls `listener` when a response ends, or now if the client disconnected during the check. */
function whenClosed(response: NodeResponse, listener: () => void): void {
  if (response.closed) listener()
  else response.once('close', listener)
}
