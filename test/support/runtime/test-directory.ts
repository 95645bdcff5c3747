import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll } from 'vitest'

const defaultParent = tmpdir()
const created: string[] = []

afterAll(() => {
  for (const path of created) rmSync(path, { recursive: true, force: true })
})

/** Creates a temporary directory, which is deleted after all tests of the calling file. */
export function testDirectory(parent = defaultParent): string {
  const path = mkdtempSync(join(parent, 'millrace-test-'))
  created.push(path)
  return path
}
