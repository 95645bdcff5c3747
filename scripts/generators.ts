/**
 * The scripts that generate checked-in files, in the order in which they must run. With `--check`, a script writes
 * nothing, and fails if its output is out of date.
 */
export const GENERATORS: readonly { readonly output: string; readonly script: string }[] = [
  { output: 'codecs', script: 'dist/scripts/generate-codecs.js' },
  { output: 'docs/reference/configuration.md', script: 'dist/scripts/generate-configuration-doc.js' },
  { output: 'docs/reference/protocol.md', script: 'dist/scripts/generate-protocol-doc.js' },
  { output: 'docs/reference/cli.md', script: 'dist/scripts/generate-cli-doc.js' },
  { output: 'docs/reference/openapi.json', script: 'dist/scripts/generate-openapi.js' },
  { output: 'types of the HTTP client', script: 'dist/scripts/generate-http-client-types.js' },
  { output: 'docs/reference/http.md', script: 'dist/scripts/generate-http-doc.js' },
  { output: 'docs/reference/metrics.md', script: 'dist/scripts/generate-metrics-doc.js' },
  { output: 'docs/reference/redis-commands.md', script: 'dist/scripts/generate-redis-doc.js' },
  { output: 'deploy/kubernetes.yaml', script: 'dist/scripts/generate-kubernetes-manifests.js' },
]
