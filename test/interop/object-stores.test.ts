import { it, onTestFinished } from 'vitest'
import { checkStoreContract, REAL_STORES } from '../support/checkers/store-contract.ts'
import { stubAwsVariables } from '../support/fakes/imitated-s3-server.ts'
import { findMinio, MINIO_LOGIN, Minio } from '../support/runtime/minio.ts'
import { findSeaweedFs, startSeaweedFs } from '../support/runtime/seaweedfs.ts'

const minioCommand = findMinio()
const seaweedFsCommand = findSeaweedFs()
const bucketAt = (endpoint: string) => (prefix: string) => `s3://backups/${prefix}?endpoint=${endpoint}`

it.skipIf(minioCommand === null)('works with MinIO (MILLRACE_MINIO)', async () => {
  stubAwsVariables(MINIO_LOGIN)
  const minio = await Minio.start(minioCommand!)
  onTestFinished(() => minio.stop())
  await checkStoreContract(bucketAt(minio.endpoint), REAL_STORES.minio)
})

it.skipIf(seaweedFsCommand === null)('works with SeaweedFS (MILLRACE_SEAWEEDFS)', async () => {
  stubAwsVariables(MINIO_LOGIN)
  await checkStoreContract(bucketAt(await startSeaweedFs(seaweedFsCommand!)), REAL_STORES.seaweedfs)
})
