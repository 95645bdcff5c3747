import { requireAccess } from '../../base/http-problem.ts'
import { type HttpAnswer, type HttpRequest, type HttpRoute, jsonAnswer } from '../../base/http-route.ts'
import { TIME_FORM, timeOf } from '../../base/time-text.ts'
import { isRefused } from '../../machine/answers.ts'
import { AttemptLog, type ToldEvent } from './attempt-log.ts'
import { redactingSender } from './credentials.ts'
import { ATTEMPTS, ATTEMPTS_QUERY, REPLAY, REPLAYED, TRIAL, TRIED } from './delivery-shapes.ts'
import { faultIn, malformed, notReady, permittedIn, problemAnswer, shownIn } from './problem.ts'
import { isByAttempts, type ReplayRequest, replaysOf } from './replays.ts'
import { DOCS } from './route-docs.ts'
import { idOf, OF_ONE } from './routes.ts'
import { type TrialRequest, tryWebhook } from './trial.ts'
import type { Webhooks } from './webhooks.ts'

/** The time for which attempts are looked for in one request. */
const LOOK_MS = 1_000
const SENDING = { operation: 'write', type: 'webhook', by: 'id' } as const

/** The HTTP routes about deliveries: those that there were, and others that are wanted. */
export function deliveryRoutes(webhooks: Webhooks): readonly HttpRoute[] {
  return [
    {
      method: 'POST',
      ...OF_ONE,
      path: `${OF_ONE.path}/test`,
      needs: SENDING,
      operation: 'testWebhook',
      ...DOCS.testWebhook,
      body: TRIAL,
      isBodyOptional: true,
      answers: { 200: TRIED },
      waits: true,
      isDecidedOnce: false,
      handle: (request) => test(webhooks, request),
    },
    {
      method: 'POST',
      ...OF_ONE,
      path: `${OF_ONE.path}/replay`,
      needs: SENDING,
      operation: 'replayWebhook',
      ...DOCS.replayWebhook,
      body: REPLAY,
      answers: { 200: REPLAYED },
      waits: (body) => isByAttempts(body as ReplayRequest),
      handle: (request) => replay(webhooks, request),
    },
    {
      method: 'GET',
      ...OF_ONE,
      path: `${OF_ONE.path}/attempts`,
      // The beginnings of answers are shown.
      needs: { operation: 'read', type: 'webhook', by: 'id' },
      operation: 'listWebhookAttempts',
      ...DOCS.listWebhookAttempts,
      query: ATTEMPTS_QUERY,
      answers: { 200: ATTEMPTS },
      handle: (request) => attempts(webhooks, request),
    },
  ]
}

async function test(webhooks: Webhooks, request: HttpRequest): Promise<HttpAnswer> {
  const { environment, sender } = webhooks.port
  const reply = permittedIn(await webhooks.show(idOf(request)))
  if ('fault' in reply) return problemAnswer(reply)
  if (environment === null || sender === null) return problemAnswer(notReady())
  const webhook = webhooks.cipher.decrypt(reply.state.webhook)
  if (webhook === null)
    return problemAnswer({
      fault: 'secrets-unavailable',
      detail:
        "this broker does not have the secrets key that encrypted the webhook's secrets: restore the key, or set the secrets again",
    })
  const ports = { environment, sender: redactingSender(sender, () => webhook.definition) }
  const tried = await tryWebhook(webhook, request.body as TrialRequest, ports)
  return jsonAnswer(200, tried)
}

async function replay(webhooks: Webhooks, request: HttpRequest): Promise<HttpAnswer> {
  const { environment, sourceTopics } = webhooks.port
  const id = idOf(request)
  const known = permittedIn(await webhooks.show(id))
  if ('fault' in known) return problemAnswer(known)
  if (environment === null || sourceTopics === null) return problemAnswer(notReady())
  const log = new AttemptLog(sourceTopics, environment)
  const replays = await replaysOf(request.body as ReplayRequest, known.state, sourceTopics, log)
  if ('fault' in replays) return problemAnswer(replays)
  if (replays.length === 0) return jsonAnswer(200, { offsets: 0 })
  requireAccess(request, { operation: 'write', type: 'webhook', name: id })
  const reply = await webhooks.submit({ kind: 'replay', id, replays }, request)
  if (isRefused(reply) || reply.kind !== 'replayed') return problemAnswer(faultIn(reply))
  return jsonAnswer(200, { offsets: reply.offsetCount })
}

async function attempts(webhooks: Webhooks, request: HttpRequest): Promise<HttpAnswer> {
  const { environment, sourceTopics } = webhooks.port
  const { state, message, since, cursor, limit } = request.query
  const sinceMs = timeOf(since)
  if (since !== undefined && sinceMs === null)
    return problemAnswer(malformed(`since must ${TIME_FORM}; got '${since}'`))
  const id = idOf(request)
  const known = shownIn(await webhooks.show(id))
  if ('fault' in known) return problemAnswer(known)
  if (environment === null || sourceTopics === null) return problemAnswer(notReady())
  const found: ToldEvent[] = []
  const before = cursor === '' ? null : Number(cursor)
  const search = { webhook: known.state.webhook, sinceMs, before, lookMs: LOOK_MS }
  const next = await new AttemptLog(sourceTopics, environment).search(search, (event) => {
    const isAttempt = event.type === 'attempt'
    const isWanted =
      (state === undefined || state === (isAttempt ? event.state : event.type)) &&
      (message === undefined || (isAttempt && message === event.message))
    if (isWanted) found.push(event)
    return found.length < Number(limit)
  })
  if (next === undefined) return problemAnswer(notReady())
  return jsonAnswer(200, { attempts: found, next: next === null ? null : String(next) })
}
