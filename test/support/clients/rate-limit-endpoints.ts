import { decodeProtobuf, encodeProtobuf } from '../../../src/base/protobuf.ts'
import type { HttpRoute } from '../../../src/endpoint/http-route.ts'
import type { RespCommand } from '../../../src/endpoint/resp-command.ts'
import { rlsGrpcMethod } from '../../../src/extensions/rate-limiter/envoy/rls-handler.ts'
import { rlsJsonRoute } from '../../../src/extensions/rate-limiter/envoy/rls-json-route.ts'
import { limitCheckRoute } from '../../../src/extensions/rate-limiter/http/check-route.ts'
import type { LimitChecker } from '../../../src/extensions/rate-limiter/local/limit-checker.ts'
import { limitCheckCommand } from '../../../src/extensions/rate-limiter/resp/resp-commands.ts'
import { ANONYMOUS } from '../../../src/model/security/access-control.ts'
import { httpRequest } from '../fakes/http-request.ts'

/** The part of a check result that every endpoint reports. */
export interface Outcome {
  readonly allowed: boolean
  readonly remaining: number
}

/** One way to check the limit `api` of the default domain, which must have `match: { user: '*' }`. */
export interface LimitEndpoint {
  readonly name: string
  /** Whether this rate limiter endpoint counts the cost of a rejected request against the limit. */
  readonly chargesRejected?: true
  /** Whether this rate limiter endpoint treats a request cost of 0 as 1. */
  readonly needsCost?: true
  check(key: string, cost: number): Promise<Outcome>
  refund?(key: string, cost: number): Promise<Outcome>
  reset?(key: string): Promise<Outcome>
}

/** Calls a route and returns the status and the JSON body. */
export async function callRoute<Body>(
  route: HttpRoute,
  body: object,
): Promise<Body & { readonly status: number }> {
  const response = await route.handle(
    httpRequest({ query: { domain: 'default', headers: 'ratelimit' }, body }),
  )
  return { ...(JSON.parse(String(response.body)) as Body), status: response.status }
}

/** Calls a Redis command that replies in the format of CL.THROTTLE. */
export async function callCommand(command: RespCommand, ...args: (string | number)[]): Promise<Outcome> {
  const reply = await command.handle(
    {
      principal: ANONYMOUS,
      count: args.length,
      text: (index) => String(args[index]),
      bytes: (index) => Buffer.from(String(args[index])),
      integer: (index) => Number(args[index]),
      latin1: (index) => String(args[index]),
      size: 0,
    },
    null as never,
  )
  const [rejected, , remaining] = reply as number[]
  return { allowed: rejected === 0, remaining: remaining! }
}

/** Every endpoint of the rate limiter that checks stored limits, without listeners. */
export function limitEndpoints(limits: LimitChecker): readonly LimitEndpoint[] {
  const route = limitCheckRoute(limits)
  const command = limitCheckCommand(limits)
  const http = (name: string, send: (key: string, fields: object) => Promise<Outcome>): LimitEndpoint => ({
    name,
    check: (key, cost) => send(key, { cost }),
    refund: (key, cost) => send(key, { cost, action: 'refund' }),
    reset: (key) => send(key, { action: 'reset' }),
  })
  return [
    http('HTTP by name', (key, fields) => callRoute<Outcome>(route, { name: 'api', key, ...fields })),
    http('HTTP by descriptor', (user, fields) =>
      callRoute<Outcome>(route, { descriptor: { user }, ...fields }),
    ),
    http('HTTP batch', async (key, fields) => {
      const body = [{ levels: [{ name: 'api', key }], ...fields }]
      return (await callRoute<{ results: Outcome[] }>(route, body)).results[0]!
    }),
    { name: 'LIMIT.CHECK', check: (key, cost) => callCommand(command, 'api', key, cost) },
    ...envoyEndpoints(limits),
  ]
}

type SendToEnvoy = (
  key: string,
  hits: number,
  descriptorHits?: number,
  isNegative?: boolean,
) => Promise<Outcome>

function envoyEndpoints(limits: LimitChecker): readonly LimitEndpoint[] {
  const route = rlsJsonRoute(limits)
  const method = rlsGrpcMethod(limits)
  const json: SendToEnvoy = async (value, hitsAddend, descriptorHits, isNegativeHits) => {
    const descriptors = [{ entries: [{ key: 'user', value }], hitsAddend: descriptorHits, isNegativeHits }]
    const body = { domain: 'default', descriptors, hitsAddend }
    const { status, statuses } = await callRoute<{ statuses: { limitRemaining: number }[] }>(route, body)
    return { allowed: status === 200, remaining: statuses[0]!.limitRemaining }
  }
  const grpc: SendToEnvoy = async (value, hits, descriptorHits, isNegative = false) => {
    const entry = Buffer.concat([encodeProtobuf([[1, 'user']]), encodeProtobuf([[2, value]])])
    const hitsField =
      descriptorHits === undefined ? [] : [[3, encodeProtobuf([[1, descriptorHits]])] as const]
    const descriptor = encodeProtobuf([[1, entry], ...hitsField, [4, Number(isNegative)]])
    const request = encodeProtobuf([
      [1, 'default'],
      [2, descriptor],
      [3, hits],
    ])
    const [code, status] = decodeProtobuf((await method.handle(request, ANONYMOUS)) as Buffer, 2)!
    const remaining = decodeProtobuf(status!.value as Buffer, 4)!.find(({ number }) => number === 3)!.value
    return { allowed: code!.value === 1, remaining: remaining as number }
  }
  return Object.entries({ 'Envoy JSON': json, 'Envoy gRPC': grpc }).flatMap(
    ([name, send]): LimitEndpoint[] => [
      { name: `${name}, hits of the request`, needsCost: true, check: send },
      {
        name: `${name}, hits of the descriptor`,
        chargesRejected: true,
        check: (key, cost) => send(key, 7, cost),
        refund: (key, cost) => send(key, 7, cost, true),
      },
    ],
  )
}
