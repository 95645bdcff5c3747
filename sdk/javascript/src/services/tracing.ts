import type * as OpenTelemetry from '@opentelemetry/api'
import type { LeasedJob } from '../generated/models.ts'
import { logError } from '../transport/node-runtime.ts'
import { describeFailure } from './job-failure.ts'

/** The W3C trace context of a job. */
type TraceContext = Pick<LeasedJob, 'traceparent' | 'tracestate'>

/** The span of an enqueue or an attempt. */
export interface JobSpan {
  /** The span's own context. Empty if that is invalid. */
  traceContext(): TraceContext
  /** Calls `work` with this span as the active one. */
  run<Result>(work: () => Result): Result
  /** Ends the span. With `failure`, its status is an error. */
  end(outcome: {
    readonly id?: string | undefined
    readonly failure?: { readonly error?: string; readonly error_type?: string } | undefined
  }): void
}

/** The global through which all 1.x copies of `@opentelemetry/api` share what the application registers. */
const REGISTRY = Symbol.for('opentelemetry.js.api.1')
const TRACESTATE_LENGTH_MAX = 512

let loadedApi: Promise<typeof OpenTelemetry | null> | undefined

/** The API's own accessors would ignore this if the application's copy is older, as when npm links the SDK. */
function registered():
  | { trace?: OpenTelemetry.TracerProvider; context?: OpenTelemetry.ContextManager }
  | undefined {
  return (globalThis as { [REGISTRY]?: object })[REGISTRY]
}

/** Returns whether the application has registered a tracer provider. Until then, the API is not loaded. */
export function isTracing(): boolean {
  return registered()?.trace !== undefined
}

async function loadApi(): Promise<typeof OpenTelemetry | null> {
  // Bundlers treat an import in a try block as optional.
  try {
    return await import('@opentelemetry/api')
  } catch (error) {
    logError('jobs are not traced, because @opentelemetry/api could not be loaded', error)
    return null
  }
}

/**
 * Starts a span by OpenTelemetry's messaging conventions. With `job`, it is a consumer span whose parent is the
 * job's context. Otherwise it is a producer span in the active context. Calls resolve in their order.
 */
export async function startSpan(
  queue: string,
  { job, batchSize }: { readonly job?: LeasedJob; readonly batchSize?: number | undefined },
): Promise<JobSpan | null> {
  loadedApi ??= loadApi()
  const api = await loadedApi
  if (api === null) return null
  const { trace = api.trace, context = api.context } = registered() ?? {}
  const operation = job ? 'process' : 'send'
  const attributes = {
    'messaging.system': 'millrace',
    'messaging.destination.name': queue,
    'messaging.operation.name': operation,
    'messaging.operation.type': operation,
    ...(batchSize !== undefined && { 'messaging.batch.message_count': batchSize }),
  }
  const kind = job ? api.SpanKind.CONSUMER : api.SpanKind.PRODUCER
  const parent = job ? extract(api, job) : context.active()
  const span = trace.getTracer('millrace').startSpan(`${operation} ${queue}`, { kind, attributes }, parent)
  return {
    traceContext: () => (api.isSpanContextValid(span.spanContext()) ? inject(span.spanContext()) : {}),
    run: (work) => context.with(api.trace.setSpan(parent, span), work),
    end({ id, failure }) {
      if (id !== undefined) span.setAttribute('messaging.message.id', id)
      if (failure !== undefined) {
        span.setAttribute('error.type', failure.error_type ?? '_OTHER')
        span.setStatus({ code: api.SpanStatusCode.ERROR, message: failure.error ?? '' })
      }
      try {
        span.end()
      } catch (error) {
        // A span processor of the application must not change the outcome of finished work.
        logError('failed to end a span', error)
      }
    },
  }
}

/** Runs `send` in a producer span, and passes it the span's context. Without tracing, it only calls `send`. */
export async function traceSend<Result>(
  destination: string,
  send: (context?: TraceContext) => Promise<Result>,
  batchSize?: number,
): Promise<Result> {
  const span = isTracing() ? await startSpan(destination, { batchSize }) : null
  try {
    const result = await send(span?.traceContext())
    span?.end({ id: (result as { id?: string } | undefined)?.id })
    return result
  } catch (error) {
    span?.end({ failure: describeFailure(error) })
    throw error
  }
}

// The application's propagator may use another format, such as B3, so these two functions do not call it.

function inject({ traceId, spanId, traceFlags, traceState }: OpenTelemetry.SpanContext): TraceContext {
  const traceparent = `00-${traceId}-${spanId}-${(traceFlags & 0xff).toString(16).padStart(2, '0')}`
  const tracestate = traceState?.serialize()
  return {
    traceparent: traceparent.toLowerCase(),
    ...(tracestate && tracestate.length <= TRACESTATE_LENGTH_MAX && { tracestate }),
  }
}

function extract(
  api: typeof OpenTelemetry,
  { traceparent, tracestate }: TraceContext,
): OpenTelemetry.Context {
  if (traceparent === undefined) return api.ROOT_CONTEXT
  const [, traceId, spanId, flags] = traceparent.split('-')
  return api.trace.setSpanContext(api.ROOT_CONTEXT, {
    traceId: traceId!,
    spanId: spanId!,
    traceFlags: Number.parseInt(flags!, 16),
    traceState: api.createTraceState(tracestate),
    isRemote: true,
  })
}
