import { existsSync } from 'node:fs'
import { pack } from 'msgpackr'
import { VERSION } from '../../src/base/version.ts'
import { OUTBOX_SCHEMA } from '../../src/cli/outbox/outbox-schema.ts'
import { problemsOf } from './data-set/check-data-set.ts'
import { writeDataSet } from './data-set/write-data-set.ts'
import { currentOpenApi } from './interfaces/openapi-changes.ts'
import { publicNames } from './interfaces/public-names.ts'
import { writeReleaseFile } from './releases.ts'

/* Records the data set and the interfaces of this version: `npm run record-release [-- FOLDER]`. */

// Folder names are kebab-case.
const version = process.argv[2] ?? VERSION.replace(/-.*/, '').replaceAll('.', '-')
if (!/^\d[a-z\d-]*$/.test(version) || existsSync(`test/compatibility/releases/${version}`)) {
  console.error(
    `cannot record ${version}, because a record never changes: name a new folder, such as 0-1-0-final`,
  )
  process.exit(1)
}
const dataSet = await writeDataSet()
const problems = await problemsOf(dataSet)
if (problems.length > 0) {
  console.error(`nothing was recorded, because this build fails on its own data:\n${problems.join('\n')}`)
  process.exit(1)
}
const withoutProse = (key: string, value: unknown) =>
  typeof value === 'string' && ['description', 'summary'].includes(key) ? undefined : value
writeReleaseFile(version, 'data-set.msgpack.br', pack(dataSet))
writeReleaseFile(version, 'openapi.json.br', JSON.stringify(currentOpenApi(), withoutProse))
writeReleaseFile(version, 'names.txt', `${(await publicNames()).join('\n')}\n`)
writeReleaseFile(version, 'outbox.sql.br', OUTBOX_SCHEMA)
console.log(`recorded test/compatibility/releases/${version}`)
