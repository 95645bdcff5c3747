import { ANONYMOUS } from '../../src/base/access.ts'
import type { HttpRoute } from '../../src/base/http-route.ts'
import { protobufFields, protobufMessage } from '../../src/base/protobuf.ts'
import type { RespCommand } from '../../src/base/resp-command.ts'
import { checkRoute } from '../../src/extensions/rate-limiter/check-route.ts'
import { rlsMethod } from '../../src/extensions/rate-limiter/envoy/rls-method.ts'
import { rlsRoute } from '../../src/extensions/rate-limiter/envoy/rls-route.ts'
import type { LocalLimits } from '../../src/extensions/rate-limiter/local/local-limits.ts'
import { checkCommand } from '../../src/extensions/rate-limiter/resp/check-command.ts'
import { httpRequest } from './http-request.ts'

/** The part of a check result that every endpoint reports. */
export interface Outcome {
  readonly allowed: boolean
  readonly remaining: number
}

/** One way to check the limit `api` of the default domain, which must have `match: { user: '*' }`. */
export interface LimitEndpoint {
  readonly name: string
  /** Whether a rejected cost is charged too. */
  readonly chargesRejected?: true
  /** Whether a cost of 0 means 1. */
  readonly needsCost?: true
  check(key: string, cost: number): Promise<Outcome>
  refund?(key: string, cost: number): Promise<Outcome>
  reset?(key: string): Promise<Outcome>
}

/** Calls a route and returns the status and the JSON body. */
export async function posted<Body>(
  route: HttpRoute,
  body: object,
): Promise<Body & { readonly status: number }> {
  const answer = await route.handle(httpRequest({ query: { headers: 'ratelimit' }, body }))
  return { ...(JSON.parse(String(answer.body)) as Body), status: answer.status }
}

/** Calls a Redis command that replies in the format of CL.THROTTLE. */
export async function commanded(command: RespCommand, ...words: (string | number)[]): Promise<Outcome> {
  const reply = await command.handle({
    principal: ANONYMOUS,
    count: words.length,
    text: (index) => String(words[index]),
    bytes: (index) => Buffer.from(String(words[index])),
    integer: (index) => Number(words[index]),
    afterTurn: queueMicrotask,
  })
  const [rejected, , remaining] = reply as number[]
  return { allowed: rejected === 0, remaining: remaining! }
}

/** Every endpoint of the rate limiter that checks stored limits, without listeners. */
export function limitEndpoints(limits: LocalLimits): readonly LimitEndpoint[] {
  const route = checkRoute(limits)
  const command = checkCommand(limits)
  const http = (name: string, send: (key: string, fields: object) => Promise<Outcome>): LimitEndpoint => ({
    name,
    check: (key, cost) => send(key, { cost }),
    refund: (key, cost) => send(key, { cost, action: 'refund' }),
    reset: (key) => send(key, { action: 'reset' }),
  })
  const gubernator = async (key: string, fields: object): Promise<Outcome> => {
    const body = { requests: [{ name: 'api', unique_key: key, ...fields }] }
    const { responses } = await posted<{ responses: { status: string; remaining: string }[] }>(route, body)
    return { allowed: responses[0]!.status === 'UNDER_LIMIT', remaining: Number(responses[0]!.remaining) }
  }
  return [
    http('HTTP by name', (key, fields) => posted<Outcome>(route, { name: 'api', key, ...fields })),
    http('HTTP by descriptor', (user, fields) => posted<Outcome>(route, { descriptor: { user }, ...fields })),
    http('HTTP batch', async (key, fields) => {
      const body = [{ levels: [{ name: 'api', key }], ...fields }]
      return (await posted<{ results: Outcome[] }>(route, body)).results[0]!
    }),
    {
      name: 'Gubernator',
      check: (key, hits) => gubernator(key, { hits }),
      refund: (key, hits) => gubernator(key, { hits: String(-hits) }),
      reset: (key) => gubernator(key, { behavior: 'RESET_REMAINING' }),
    },
    { name: 'LIMIT.CHECK', check: (key, cost) => commanded(command, 'api', key, cost) },
    ...envoyEndpoints(limits),
  ]
}

type SendToEnvoy = (key: string, hits: number, own?: number, isNegative?: boolean) => Promise<Outcome>

function envoyEndpoints(limits: LocalLimits): readonly LimitEndpoint[] {
  const [route, method] = [rlsRoute(limits), rlsMethod(limits)]
  const json: SendToEnvoy = async (value, hitsAddend, own, isNegativeHits) => {
    const descriptors = [{ entries: [{ key: 'user', value }], hitsAddend: own, isNegativeHits }]
    const body = { domain: 'default', descriptors, hitsAddend }
    const { status, statuses } = await posted<{ statuses: { limitRemaining: number }[] }>(route, body)
    return { allowed: status === 200, remaining: statuses[0]!.limitRemaining }
  }
  const grpc: SendToEnvoy = async (value, hits, own, isNegative = false) => {
    const entry = Buffer.concat([protobufMessage([[1, 'user']]), protobufMessage([[2, value]])])
    const ownHits = own === undefined ? [] : [[3, protobufMessage([[1, own]])] as const]
    const descriptor = protobufMessage([[1, entry], ...ownHits, [4, Number(isNegative)]])
    const request = protobufMessage([
      [1, 'default'],
      [2, descriptor],
      [3, hits],
    ])
    const [code, status] = protobufFields((await method.handle(request)) as Buffer, 2)!
    const remaining = protobufFields(status!.value as Buffer, 4)!.find(({ number }) => number === 3)!.value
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
