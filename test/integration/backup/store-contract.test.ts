import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { checkStoreContract, IMITATED_STORES, REAL_STORES } from '../../support/checkers/store-contract.ts'
import { ImitatedS3Server } from '../../support/fakes/imitated-s3-server.ts'
import { S3_HABITS } from '../../support/fakes/s3-habits.ts'
import { sized } from '../../support/runtime/test-size.ts'

// The stores run concurrently, because each mostly waits for the archive's timer and for retries.
it('works with each imitated store, or refuses it before it holds data', async () => {
  const checks = Object.entries(IMITATED_STORES).map(async ([profile, expectation]) => {
    const server = await ImitatedS3Server.start(S3_HABITS[profile as keyof typeof S3_HABITS])
    await checkStoreContract((prefix) => server.url(prefix), expectation, sized(false, true))
    expect(server.requests.some(({ query }) => query.has('partNumber'))).toBe(!expectation.lacks)
  })
  const names = Object.keys(IMITATED_STORES)
  for (const [index, outcome] of (await Promise.allSettled(checks)).entries())
    if (outcome.status === 'rejected') throw new Error(`${names[index]} failed`, { cause: outcome.reason })
})

it('lists exactly the tested stores and their results in the guide', () => {
  const guide = readFileSync('docs/operations/object-stores.md', 'utf8')
  const rows = [...guide.matchAll(/^\| (.+?) +\| ((?:Works|Refused).*?) +\| (\w+)/gm)].map((row) =>
    row.slice(1),
  )
  const rowsOf = (stores: Record<string, { name: string; lacks?: string }>, test: string) =>
    Object.values(stores).map(({ name, lacks }) => [name, lacks ? `Refused: \`${lacks}\`` : 'Works', test])
  expect(rows).toEqual([...rowsOf(REAL_STORES, 'Run'), ...rowsOf(IMITATED_STORES, 'Imitated')])
})
