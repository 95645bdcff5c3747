import { once } from 'node:events'
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import protobuf from 'protobufjs'
import { expect, it, onTestFinished } from 'vitest'
import { JVM_FAST_START_FLAGS } from '../support/clients/client-generator.ts'
import { findJava, findPythonWith } from '../support/clients/external-clients.ts'
import { run, startChild } from '../support/runtime/child-process.ts'
import { packageRoot } from '../support/runtime/package-root.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'
import { startHttpBroker } from './brokers.ts'
import type { Command } from './driver.ts'
import { eventually } from './scenarios/scenario.ts'

const JAVASCRIPT_APP = `
const { HttpInstrumentation } = require('@opentelemetry/instrumentation-http')
const { OTLPTraceExporter } = require('@opentelemetry/exporter-trace-otlp-proto')
const { resourceFromAttributes } = require('@opentelemetry/resources')
const { NodeTracerProvider, SimpleSpanProcessor } = require('@opentelemetry/sdk-trace-node')
const millrace = new (require('millrace-client').Millrace)()

new NodeTracerProvider({
  resource: resourceFromAttributes({ 'service.name': process.env.OTEL_SERVICE_NAME }),
  spanProcessors: [new SimpleSpanProcessor(new OTLPTraceExporter())],
}).register()
new HttpInstrumentation({ disableOutgoingRequestInstrumentation: true })

const server = require('node:http').createServer(async (request, response) => {
  response.end((await millrace.jobs.enqueue('orders', { order: 17 })).id)
})
server.listen(0, '127.0.0.1', () => console.log('ready', server.address().port))`

const PYTHON_APP = `
from millrace import Millrace
from opentelemetry import trace
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor

provider = TracerProvider()
provider.add_span_processor(SimpleSpanProcessor(OTLPSpanExporter()))
trace.set_tracer_provider(provider)
client = Millrace()
print("ready", flush=True)
client.jobs.worker("orders", lambda job: client.jobs.enqueue("invoices", job.payload).id).run()`

const JAVA_APP = `
import io.millrace.Millrace;
import io.opentelemetry.sdk.autoconfigure.AutoConfiguredOpenTelemetrySdk;

class App {
  public static void main(String[] arguments) throws Exception {
    var sdk = AutoConfiguredOpenTelemetrySdk.builder().setResultAsGlobal().build().getOpenTelemetrySdk();
    Millrace.connect().jobs().worker("invoices", Object.class, job -> {
      sdk.getTracer("app").spanBuilder("render PDF").startSpan().end();
      return null;
    }).start();
    System.out.println("ready");
    Thread.currentThread().join();
  }
}`

/** The fields that the test reads, from opentelemetry/proto/trace/v1/trace.proto. */
const OTLP_REQUEST = protobuf
  .parse(`syntax = "proto3";
    message Request { repeated ResourceSpans resources = 1; }
    message ResourceSpans { Resource resource = 1; repeated ScopeSpans scopes = 2; }
    message Resource { repeated Attribute attributes = 1; }
    message ScopeSpans { repeated Span spans = 2; }
    message Span {
      bytes trace_id = 1; bytes id = 2; bytes parent_id = 4; string name = 5; Kind kind = 6;
      repeated Attribute attributes = 9;
    }
    enum Kind { unspecified = 0; internal = 1; server = 2; client = 3; producer = 4; consumer = 5; }
    message Attribute { string key = 1; Value value = 2; }
    message Value { string text = 1; }`)
  .root.lookupType('Request')

interface Attributed {
  readonly attributes: readonly { readonly key: string; readonly value: { readonly text: string } }[]
}
type Span = Attributed & Readonly<Record<'traceId' | 'id' | 'parentId' | 'name' | 'kind', string>>
type ReceivedSpan = Span & { readonly service: string | undefined }

const attributeOf = ({ attributes }: Attributed, name: string) =>
  attributes.find(({ key }) => key === name)?.value.text

/** Starts an OTLP/HTTP receiver, which collects all spans. */
async function startReceiver() {
  const spans: ReceivedSpan[] = []
  const server = createServer(async (request, response) => {
    const message = OTLP_REQUEST.decode(await buffer(request))
    const { resources } = OTLP_REQUEST.toObject(message, { bytes: String, enums: String, defaults: true })
    for (const { resource, scopes } of resources)
      for (const span of scopes.flatMap((scope: { spans: Span[] }) => scope.spans))
        spans.push({ ...span, service: attributeOf(resource, 'service.name') })
    response.writeHead(200, { 'content-type': 'application/x-protobuf' }).end()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  return { spans, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` }
}

function formatTree(spans: readonly ReceivedSpan[], parentId = '', indent = ''): string[] {
  return spans
    .filter((span) => span.parentId === parentId)
    .flatMap(({ id, service, name, kind }) => [
      `${indent}${service}: ${name} (${kind})`,
      ...formatTree(spans, id, `${indent}  `),
    ])
}

const java = findJava()
const python = findPythonWith('ensurepip', 'python3-venv')
const directory = testDirectory()
const runTool = (command: string, ...args: string[]) =>
  run(command, args, {
    directory,
    timeoutMs: 240_000,
    environment: { JAVA_TOOL_OPTIONS: JVM_FAST_START_FLAGS.join(' ') },
  })

/** npm links the SDK, so it loads the clone's API package, which is newer than the application's. */
async function installJavaScript(): Promise<Command> {
  writeFileSync(join(directory, 'package.json'), '{}')
  const packages = [
    'api@1.9.0',
    'resources@2.12.2',
    'sdk-trace-node@2.12.2',
    'exporter-trace-otlp-proto@0.223.3',
    'instrumentation-http@0.223.3',
  ].map((name) => `@opentelemetry/${name}`)
  await runTool('npm', 'install', '--no-audit', '--ignore-scripts', ...packages)
  symlinkSync(join(packageRoot, 'sdk/javascript'), join(directory, 'node_modules/millrace-client'))
  writeFileSync(join(directory, 'app.cjs'), JAVASCRIPT_APP)
  return [process.execPath, 'app.cjs']
}

async function installPython(): Promise<Command> {
  await runTool(python.command ?? 'python3', '-m', 'venv', 'venv')
  const command = join(directory, 'venv/bin/python')
  const packages = [join(packageRoot, 'sdk/python'), 'opentelemetry-exporter-otlp-proto-http==1.46.2']
  await runTool(command, '-m', 'pip', 'install', '--quiet', '--no-compile', ...packages)
  return [command, '-c', PYTHON_APP]
}

/** Builds the SDK from its own POM, with OpenTelemetry's exporter as an added dependency. */
async function installJava(): Promise<Command> {
  const sdk = join(packageRoot, 'sdk/java')
  const dependencies = ['sdk', 'sdk-extension-autoconfigure', 'exporter-otlp'].map(
    (name) => `<dependency><groupId>io.opentelemetry</groupId><artifactId>opentelemetry-${name}</artifactId>
      <version>\${opentelemetry.version}</version></dependency>`,
  )
  const pom = readFileSync(join(sdk, 'pom.xml'), 'utf8')
  writeFileSync(join(directory, 'pom.xml'), pom.replace('<dependencies>', `$&${dependencies.join('')}`))
  symlinkSync(join(sdk, 'src'), join(directory, 'src'))
  await runTool('mvn', '-q', '-B', 'compile', 'dependency:build-classpath', '-Dmdep.outputFile=class-path')
  writeFileSync(join(directory, 'App.java'), JAVA_APP)
  const classPath = `target/classes:${readFileSync(join(directory, 'class-path'), 'utf8')}`
  return ['java', ...JVM_FAST_START_FLAGS, '-cp', classPath, 'App.java']
}

it.skipIf(java.missing || python.missing)(
  'exports one trace from a JavaScript HTTP handler, its Python job, and the Java job that this enqueues',
  { timeout: 600_000 },
  async () => {
    const broker = await startHttpBroker()
    onTestFinished(broker.kill)
    for (const queue of ['orders', 'invoices']) await broker.send(`PUT /v1/queues/${queue}`, {})
    const { spans, url } = await startReceiver()
    const start = async (service: string, [command, ...args]: Command) => {
      const environment = {
        MILLRACE_URL: broker.url,
        OTEL_SERVICE_NAME: service,
        OTEL_EXPORTER_OTLP_ENDPOINT: url,
        OTEL_EXPORTER_OTLP_PROTOCOL: 'http/protobuf',
        OTEL_METRICS_EXPORTER: 'none',
        OTEL_LOGS_EXPORTER: 'none',
        OTEL_BSP_SCHEDULE_DELAY: '100',
      }
      const ready = { pattern: /ready ?(\d*)\n/, withinMs: 100_000 }
      const { child, match } = await startChild(command, args, ready, { directory, environment })
      onTestFinished(async () => void (await child.kill('SIGKILL')))
      return match[1]
    }
    const port = await start('javascript', await installJavaScript())
    await start('python', await installPython())
    await start('java', await installJava())

    const jobId = await (await fetch(`http://127.0.0.1:${port}/orders`, { method: 'POST' })).text()
    await eventually(() =>
      expect(formatTree(spans)).toEqual([
        'javascript: POST (server)',
        '  javascript: send orders (producer)',
        '    python: process orders (consumer)',
        '      python: send invoices (producer)',
        '        java: process invoices (consumer)',
        '          java: render PDF (internal)',
      ]),
    )
    expect(spans.map(({ traceId }) => traceId)).toEqual(Array(6).fill(spans[0]!.traceId))
    const orderSpans = spans.filter(({ name }) => name.endsWith(' orders'))
    expect(orderSpans.map((span) => attributeOf(span, 'messaging.message.id'))).toEqual([jobId, jobId])
    expect(await broker.send(`GET /v1/queues/orders/jobs/${jobId}`)).toMatchObject({
      traceparent: expect.stringContaining(Buffer.from(spans[0]!.traceId, 'base64').toString('hex')),
    })
  },
)
