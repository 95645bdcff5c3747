import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { run } from '../../support/runtime/child-process.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'
import { applicationDirectory } from '../../support/runtime/test-directory.ts'

// Inside the package, so that imports of `millrace` resolve to this build.
const directory = applicationDirectory()

const PUBLISHED_PATHS = [
  /^dist\/bundle\/[\w-]+\.c?js$/,
  /^dist\/bundle\/swagger-ui\/(?:swagger-ui[\w.-]+|LICENSE|NOTICE)$/,
  /^dist\/bundle\/(?:console|portal)\/(?:index\.html|LICENSES\.txt|\w+-\w+\.(?:js|css|svg))$/,
  /^docs\/images\/(?:console-\w+|webhook-portal)\.png$/,
  /^dist\/types\/[\w/-]+\.d\.ts$/,
  /^dist\/bin\/millrace\.cjs$/,
  /^deploy\/[\w./-]+$/,
  /^docs\/[\w/-]+\.(?:md|svg|json|yml)$/,
  /^(?:[A-Z]+\.md|LICENSE|package\.json)$/,
]

test('the npm package contains only runtime files, public types and docs', async () => {
  const { stdout } = await run('npm', ['pack', '--dry-run', '--json', '--ignore-scripts'], {
    directory: packageRoot,
  })
  const [{ files }] = JSON.parse(stdout) as [{ files: { path: string }[] }]
  const paths = files.map(({ path }) => path)
  expect(paths.filter((path) => !PUBLISHED_PATHS.some((pattern) => pattern.test(path)))).toEqual([])
  expect(paths).toEqual(
    expect.arrayContaining([
      'dist/bundle/index.js',
      'dist/bundle/console/index.html',
      'dist/bundle/portal/index.html',
      'dist/bundle/swagger-ui/swagger-ui-bundle.js',
      'dist/types/src/index.d.ts',
      'README.md',
    ]),
  )
  // The SDK cannot import broker code, so only the other declarations can expose internals.
  expect(paths.filter((path) => /^dist\/types\/(?!sdk\/)/.test(path)).length).toBeLessThan(26)
})

const PROGRAM = `
import { Broker, type BrokerOptions, MemoryFileSystem, silentLogger, type TopicSpecification } from 'millrace'
import { createClient, Millrace } from 'millrace/client'
import { Consumer, type Handler } from 'millrace/consumer'
const topic: TopicSpecification = { name: 'parts', partitions: 3 }
const options: BrokerOptions = { disk: new MemoryFileSystem(), topics: ['orders', topic] }
await using broker = await Broker.start(options)
export const port: number = broker.port
silentLogger.info('up', { port })
// @ts-expect-error: port is a number
export const text: string = broker.port
const client = createClient(broker.httpUrl!)
const { data } = await client.GET('/v1/limits/{name}', { params: { path: { name: 'login' } } })
export const limit: number = data.limit
// @ts-expect-error: name is required
await client.GET('/v1/limits/{name}')
await using millrace = new Millrace(broker.httpUrl!)
await using lock = await millrace.locks.acquire('report')
millrace.jobs.worker<{ to: string }>('mail', ({ payload }, signal) => fetch(payload.to, { signal }))
// @ts-expect-error: target is required
await millrace.schedules.replace('nightly', { pattern: '@daily' })
const handler: Handler = ({ value }, { attempt }) => console.log(String(value), attempt)
await using consumer = await Consumer.start({ brokers: broker.bootstrap, group: 'readers', topics: ['orders'], handler })
// @ts-expect-error: handler is required
await Consumer.start({ brokers: broker.bootstrap, group: 'readers', topics: ['orders'] })
`

test('the published types are complete and type-check a sample program', async () => {
  const file = join(directory, 'program.ts')
  writeFileSync(file, PROGRAM)
  const tsc = join(packageRoot, 'node_modules/typescript/bin/tsc')
  const settings = ['--noEmit', '--strict', '--module', 'nodenext', '--target', 'esnext', '--types', 'node']
  await run(process.execPath, [tsc, '--ignoreConfig', ...settings, file])
})
