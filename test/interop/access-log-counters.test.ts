import { readFileSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { counterService } from '../../src/extensions/counters/service.ts'
import { startTopology } from '../support/brokers/topology.ts'
import { findKcat } from '../support/clients/external-clients.ts'
import { run } from '../support/runtime/child-process.ts'
import { packageRoot } from '../support/runtime/package-root.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'

const kcat = findKcat()
const LOG = ['ann /', 'bob /', 'ann /a,b'].map((line) => {
  const [visitor, path] = line.split(' ')
  return `${visitor} - - [21/Dec/2026:10:00:00 +0000] "GET ${path} HTTP/1.1" 200 512\n`
})

it.skipIf(kcat.missing)('the commands in docs/guides/count-records.md count an access log', async () => {
  const broker = await startTopology({ 'http.listener': '127.0.0.1:0' }, [counterService.clone()])
  const directory = testDirectory()
  await writeFile(join(directory, 'access.log'), LOG.join(''))
  const [, section] = readFileSync(join(packageRoot, 'docs/guides/count-records.md'), 'utf8').split(
    '## Example: count a web',
  )
  const blocks = [...section!.matchAll(/^```sh\n(.*?)^```/gms)].slice(0, 2)
  const commands = blocks.map(([, lines]) => lines!.replace(/^millrace counter .*\n/gm, '')).join('')
  const address = `127.0.0.1:${broker.port}`
  const program = `millrace() { '${join(packageRoot, 'millrace')}' "$@"; }; kcat() { command '${kcat.command ?? 'kcat'}' "$@"; }`
  await run('bash', ['-ec', `${program}\n${commands.replaceAll('127.0.0.1:9092', address)}`], {
    directory,
    environment: { MILLRACE_BOOTSTRAP: address },
  })
  const read = async (path: string) =>
    (await fetch(`http://127.0.0.1:${broker.httpPort}/v1/counters/${path}?mode=exact`)).json()
  expect(await read('hits/%2F')).toMatchObject({ value: '2' })
  expect(await read('days/21%2FDec%2F2026/uniques')).toMatchObject({ uniques: 2 })
  const top = [
    { item: '/', count: 2 },
    { item: '/a%2Cb', count: 1 },
  ]
  expect(await read('days/21%2FDec%2F2026/top')).toMatchObject({ top })
  await broker.stop()
})
