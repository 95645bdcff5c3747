import type { Authorizer, KAFKA_RESOURCE_TYPES, Operation } from '../../base/access.ts'
import { CLUSTER_NAME } from '../../base/access.ts'
import type { Environment } from '../../base/environment.ts'
import { Turn } from '../../base/turn.ts'
import { type Uuid, ZERO_UUID } from '../../base/uuid.ts'
import type { ApiName, RequestOf, ResponseOf } from '../../protocol/api.ts'
import { ERROR_CODES, errorMessage } from '../../protocol/error-codes.ts'
import {
  type Answer,
  CLOSE_CONNECTION,
  type Guard,
  type Handler,
  NO_RESPONSE,
  type RequestContext,
} from '../net/handler.ts'

/** The parts of the broker that guards ask. */
export interface GuardPorts {
  readonly authorizer: Authorizer
  readonly environment: Environment
  readonly topics: {
    /** null: there is no such topic. */
    idOf(name: string): Uuid | null
    nameOf(id: Uuid): string | null
    names(): Iterable<string>
  }
  /** Whether topics are created when clients ask about them. */
  createsTopics(): boolean
}

/** The guard of one API, before it knows whom to ask. */
export type Check<A extends ApiName> = (ports: GuardPorts) => Guard<A>

/** A part of the table of what each API checks. */
export type Checks = { readonly [A in ApiName]?: Check<A> }

/** The right to do something to a resource of a type. */
export interface Right {
  readonly operation: Operation
  readonly type: (typeof KAFKA_RESOURCE_TYPES)[number]
}

/** The error of a client that lacks a right to a resource of a type. */
const DENIED: { readonly [T in Right['type']]: number } = {
  topic: ERROR_CODES.TOPIC_AUTHORIZATION_FAILED,
  group: ERROR_CODES.GROUP_AUTHORIZATION_FAILED,
  cluster: ERROR_CODES.CLUSTER_AUTHORIZATION_FAILED,
  'transactional-id': ERROR_CODES.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
  'delegation-token': ERROR_CODES.DELEGATION_TOKEN_AUTHORIZATION_FAILED,
  user: ERROR_CODES.CLUSTER_AUTHORIZATION_FAILED,
}

/** The same ports for questions that refuse nobody: no note is taken of these. */
export function silently(ports: GuardPorts): GuardPorts {
  return { ...ports, authorizer: ports.authorizer.silent ?? ports.authorizer }
}

/** The error of a client that has no such right to a resource, NONE where it has. */
export function rightFailure(
  { authorizer }: GuardPorts,
  { connection }: RequestContext,
  { operation, type }: Right,
  name: string,
): number {
  return authorizer.allows(connection, operation, type, name) ? ERROR_CODES.NONE : DENIED[type]
}

type Outcome<A extends ApiName> = Answer<A> | Promise<Answer<A>>
type ElementOf<List> = NonNullable<List> extends readonly (infer Element)[] ? Element : never
type AnyList = readonly unknown[]

/** The guard of an API that anybody may ask, or whose handler itself looks at what its client may do. */
export function open<A extends ApiName>(): Check<A> {
  return () => (request, context, handler) => handler(request, context)
}

/** The answer that is an error as a whole, with Kafka's words for it where the API has a place for them. */
export function failed<Response extends { readonly errorCode: number }>(
  emptyAnswer: () => Response,
): (errorCode: number) => Response {
  return (errorCode) => {
    const response = { ...emptyAnswer(), errorCode }
    return 'errorMessage' in response ? { ...response, errorMessage: errorMessage(errorCode) } : response
  }
}

/**
 * The name of a topic that a request names, or gives by its id; null: nobody has that. Where both are there it is the id that counts, as for
 * the handlers: else a name would open topics of other ids.
 */
export function topicOf(
  { name, topicId }: { readonly name: string | null; readonly topicId?: Uuid },
  { topics }: GuardPorts,
): string | null {
  return topicId === undefined || topicId === ZERO_UUID ? name : topics.nameOf(topicId)
}

/** Requests that are about one resource, or need a right to it beside others. `refused` is the whole answer to who lacks the right. */
export function needs<A extends ApiName>(
  right: Right,
  nameOf: (request: RequestOf<A>) => string,
  refused: (errorCode: number, request: RequestOf<A>, apiVersion: number) => ResponseOf<A>,
): Check<A> {
  return ({ authorizer }) =>
    (request, context, handler) =>
      authorizer.allows(context.connection, right.operation, right.type, nameOf(request))
        ? handler(request, context)
        : refused(DENIED[right.type], request, context.apiVersion)
}

/** Like `needs`, for a request that can wait: the permission is checked again before the response is sent. */
export function needsThroughout<A extends ApiName>(
  right: Right,
  nameOf: (request: RequestOf<A>) => string,
  refused: (errorCode: number) => ResponseOf<A>,
): Check<A> {
  return (ports) => (request, context, handler) => {
    const name = nameOf(request)
    const errorCode = rightFailure(ports, context, right, name)
    if (errorCode !== ERROR_CODES.NONE) return refused(errorCode)
    // The callback must not refer to the request, which would stay in memory during the wait.
    return answeredBy<A>(handler(request, context), (response) => {
      const laterCode = rightFailure(silently(ports), context, right, name)
      return laterCode === ERROR_CODES.NONE ? response : refused(laterCode)
    })
  }
}

/** Requests that need a right to the cluster. */
export function needsCluster<A extends ApiName>(
  operation: Operation,
  refused: (errorCode: number, request: RequestOf<A>, apiVersion: number) => ResponseOf<A>,
): Check<A> {
  return needs({ operation, type: 'cluster' }, () => CLUSTER_NAME, refused)
}

/** Requests that are checked only where their client lacks a right to the cluster. */
export function unlessCluster<A extends ApiName>(operation: Operation, check: Check<A>): Check<A> {
  return (ports) => {
    const guard = check(ports)
    const { authorizer } = silently(ports)
    return (request, context, handler) =>
      authorizer.allows(context.connection, operation, 'cluster', CLUSTER_NAME)
        ? handler(request, context)
        : guard(request, context, handler)
  }
}

/** Checks one after the other: each has what the one before it has let through. */
export function inOrder<A extends ApiName>(...checks: readonly Check<A>[]): Check<A> {
  return (ports) =>
    checks
      .map((check) => check(ports))
      .reduceRight((later, guard) => (request, context, handler) => {
        const next: Handler<A> = (allowed) => later(allowed, context, handler)
        return guard(request, context, next)
      })
}

/**
 * Requests that ask about many resources, each by itself. The handler has those that its client has the right to, in one list of the
 * request, and the others are refused in a list of the answer. Where all is allowed nothing is copied.
 */
export function each<
  A extends ApiName,
  Asked extends keyof RequestOf<A>,
  Answered extends keyof ResponseOf<A>,
>(
  [asked, answered]: readonly [Asked, Answered],
  right: Right | ((item: ElementOf<RequestOf<A>[Asked]>) => Right),
  /** null: there is no such resource, and the handler says so. */
  nameOf: (item: ElementOf<RequestOf<A>[Asked]>, ports: GuardPorts) => string | null,
  refused: (
    item: ElementOf<RequestOf<A>[Asked]>,
    errorCode: number,
    ports: GuardPorts,
  ) => ElementOf<ResponseOf<A>[Answered]>,
  emptyAnswer: () => ResponseOf<A>,
): Check<A> {
  type Item = ElementOf<RequestOf<A>[Asked]>
  const rightTo = typeof right === 'function' ? right : () => right
  return (ports) => {
    const isAllowed = (item: Item, { connection }: RequestContext): boolean => {
      const name = nameOf(item, ports)
      const { operation, type } = rightTo(item)
      return name === null || ports.authorizer.allows(connection, operation, type, name)
    }
    return (request, context, handler) => {
      const items = (request[asked] ?? []) as readonly Item[]
      const allowed = allowedOf(items, (item) => isAllowed(item, context))
      if (allowed === items) return handler(request, context)
      const kept = new Set(allowed)
      const refusals = items
        .filter((item) => !kept.has(item))
        .map((item) => refused(item, DENIED[rightTo(item).type], ports))
      const rest = allowed.length === 0 ? emptyAnswer() : handler({ ...request, [asked]: allowed }, context)
      return withMore(rest, answered, refusals)
    }
  }
}

/** The items that are allowed: the same list where all are. */
function allowedOf<Item>(items: readonly Item[], isAllowed: (item: Item) => boolean): readonly Item[] {
  for (let index = 0; index < items.length; index++) {
    if (isAllowed(items[index]!)) continue
    const allowed = items.slice(0, index)
    for (const item of items.slice(index + 1)) if (isAllowed(item)) allowed.push(item)
    return allowed
  }
  return items
}

/** Leaves out of a list in the answer what the client has no right to. */
export function shows<A extends ApiName, Answered extends keyof ResponseOf<A>>(
  answered: Answered,
  right: Right,
  nameOf: (part: ElementOf<ResponseOf<A>[Answered]>, ports: GuardPorts) => string | null,
): Check<A> {
  return (ports) => (request, context, handler) =>
    answeredBy<A>(handler(request, context), async (response) => {
      const parts = response[answered] as readonly ElementOf<ResponseOf<A>[Answered]>[]
      const shown = await visible(ports, context, right, parts, (part) => nameOf(part, ports))
      return { ...response, [answered]: shown }
    })
}

/** The parts of a long list that somebody has the right to; between two of them others are served. */
export async function visible<Part>(
  ports: GuardPorts,
  { connection }: RequestContext,
  { operation, type }: Right,
  parts: Iterable<Part>,
  nameOf: (part: Part) => string | null,
): Promise<Part[]> {
  const { authorizer, environment } = silently(ports)
  const turn = new Turn(environment)
  const shown: Part[] = []
  for (const part of parts) {
    const name = nameOf(part)
    if (name !== null && authorizer.allows(connection, operation, type, name)) shown.push(part)
    if (turn.isOver) await turn.next()
  }
  return shown
}

/** Changes an answer, now or when it is there; where there is none, nothing. */
export function answeredBy<A extends ApiName>(
  outcome: Outcome<A>,
  change: (response: ResponseOf<A>) => Outcome<A>,
): Outcome<A> {
  if (outcome instanceof Promise)
    return outcome.then((answer) => (isResponse<A>(answer) ? change(answer) : answer))
  return isResponse<A>(outcome) ? change(outcome) : outcome
}

/** Adds refusals to an answer. What wants none can't be told of them but by the end of its connection, as in Kafka. */
function withMore<A extends ApiName>(
  outcome: Outcome<A>,
  answered: keyof ResponseOf<A>,
  refusals: AnyList,
): Outcome<A> {
  if (outcome instanceof Promise) return outcome.then((answer) => withMore<A>(answer, answered, refusals))
  if (!isResponse<A>(outcome)) return CLOSE_CONNECTION
  return { ...outcome, [answered]: [...(outcome[answered] as AnyList), ...refusals] }
}

function isResponse<A extends ApiName>(answer: Answer<A>): answer is ResponseOf<A> {
  return answer !== NO_RESPONSE && answer !== CLOSE_CONNECTION
}
