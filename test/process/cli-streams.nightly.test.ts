import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../support/brokers/broker-process.ts'
import { run } from '../support/runtime/child-process.ts'
import { builtFile } from '../support/runtime/package-root.ts'

// The CLI reads a redirected file in its own way, and reuses the buffers that it fetches into and prints from.
it('copies small and large records unchanged through files and slow pipes', {
  timeout: 120_000,
}, async () => {
  const directory = await mkdtemp(join(tmpdir(), 'millrace-streams-'))
  onTestFinished(() => rm(directory, { recursive: true }))
  const broker = await startBroker({})
  onTestFinished(async () => void (await broker.stop()))
  const line = (id: number) => `${id}:${`ü${id}`.repeat(id % 100 === 0 ? 20_000 : id % 20)}\n`
  await writeFile(join(directory, 'lines'), Array.from({ length: 10_000 }, (_, id) => line(id)).join(''))
  const script = `
    set -eo pipefail
    millrace() { '${process.execPath}' '${builtFile('bin/millrace.cjs')}' "$@" -b ${broker.bootstrap}; }
    millrace topic create a --partitions 7
    millrace topic create b --partitions 7
    millrace produce a -K : < lines
    millrace consume a -e -f '%k:%v\\n' | dd bs=512 status=none | sort -n | cmp - lines
    millrace consume a -e --json | millrace produce b --from-json -z zstd
    millrace consume b -e -g readers -f '%k:%v\\n' | dd bs=512 status=none | sort -n | cmp - lines
    echo equal`
  expect((await run('bash', ['-c', script], { directory, timeoutMs: 100_000 })).stdout).toContain('equal')
})
