import { parseJsonEnvelope } from '../../../src/base/json-syntax.ts'
import { ProblemError } from '../../../src/endpoint/http-problem.ts'
import type { HttpRequest, HttpResponse, HttpRoute } from '../../../src/endpoint/http-route.ts'
import { compileSchema } from '../../../src/gateway/http/validator-compiler.ts'
import type { BuiltInService } from '../../../src/state-machine/service/define-service.ts'
import type { HttpReply } from '../../process/crash/http-request.ts'
import type { JobRequest } from '../checkers/job-workload.ts'
import { httpRequest } from '../fakes/http-request.ts'

/** Calls a service's route handler directly, without an HTTP listener. */
export async function callRoute(service: BuiltInService, request: JobRequest): Promise<HttpReply> {
  const { method, path, idempotencyKey: key } = request
  for (const route of (await service.load()).routes) {
    const match = new RegExp(`^${route.path.replace(/:(\w+)/g, '(?<$1>[^/]+)')}$`).exec(`/v1/${path}`)
    if (match === null || route.method !== method) continue
    const body = parseJsonEnvelope(Buffer.from(JSON.stringify(request.body ?? {})), route.rawJsonFields ?? [])
    const validate = route.body && compileSchema(route.body)
    if (validate && !validate(body)) throw new Error(JSON.stringify(validate.errors))
    const query = Object.fromEntries(
      Object.entries(route.query ?? {}).map(([name, schema]) => [name, schema.default]),
    )
    const idempotency = key !== undefined && { idempotency: { key, requestHash: path } }
    const response = await handle(
      route,
      httpRequest({ parameters: { ...match.groups }, query, body, ...idempotency }),
    )
    return { status: response.status, body: JSON.parse(String(response.body)) }
  }
  throw new Error(`no route matches ${method} ${path}`)
}

async function handle(route: HttpRoute, request: HttpRequest): Promise<HttpResponse> {
  try {
    return await route.handle(request)
  } catch (error) {
    if (error instanceof ProblemError) return error.response
    throw error
  }
}
