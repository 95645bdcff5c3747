import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { BUILT_IN_SERVICES } from '../src/broker/service-host/hosted-services.ts'
import { MemoryBroker } from '../test/support/brokers/memory-broker.ts'

/**
 * Writes docs/reference/openapi.json as a broker serves it. `--check` writes nothing and fails on a
 * difference.
 */

const PATH = join('docs', 'reference/openapi.json')

const broker = await MemoryBroker.withServices(...BUILT_IN_SERVICES)
const document: unknown = await (await fetch(`${broker.httpUrl}/openapi.json`)).json()
await broker.stop()
const text = `${JSON.stringify(document, null, 2)}\n`
const present = existsSync(PATH) ? readFileSync(PATH, 'utf8') : ''
if (present !== text && process.argv.includes('--check')) {
  console.error(`${PATH} is out of date. Run \`npm run generate\`.`)
  process.exitCode = 1
} else if (present !== text) writeFileSync(PATH, text)
