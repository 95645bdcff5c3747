import { createHash } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { expect, it } from 'vitest'
import { packageRoot } from '../support/runtime/package-root.ts'

/** The SHA-256 of each recorded file. Only add to this list. */
const HASHES = {
  '0-1-0/data-set.msgpack.br': '8d66bf3d5673f85e6f0c11f66588994830f4b52d88027aa3239a7b013867da18',
  '0-1-0/names.txt': 'aaf7c0f1056b70df1344c307861e44aa22b92489ec45a3dc1f009da64a65a9cc',
  '0-1-0/openapi.json.br': 'b62d3f9911081b67f36905c77eafb229f2dc177cc4f89a8ec89accfb83d1eb99',
  '0-1-0/outbox.sql.br': '6cd171241ef00cb7cd6d231dcd32098d382b06671561df1d358cef78407285a2',
  'format-12/data-set.msgpack.br': '66848fd2928761004a32db5faada6a1a69a451f9838da5fcaac7179e2b53bc76',
  'format-12/outbox.sql.br': '33bf9f0f01d3d850f98ef338f32bdb5a0be48a2eb2434019a79be05ce25009bf',
}

it('no recorded file has changed', () => {
  const directory = join(packageRoot, 'test/compatibility/releases')
  const files = readdirSync(directory, { recursive: true, withFileTypes: true }).filter((entry) =>
    entry.isFile(),
  )
  const hashes = files.map(({ parentPath, name }) => [
    `${relative(directory, parentPath)}/${name}`,
    createHash('sha256')
      .update(readFileSync(join(parentPath, name)))
      .digest('hex'),
  ])
  expect(Object.fromEntries(hashes)).toEqual(HASHES)
})
