export const IS_LINUX = process.platform === 'linux'

/** Why the broker and the CLI cannot run on this operating system, or null if they can. */
export const PLATFORM_ERROR =
  process.platform === 'win32'
    ? 'Millrace does not run natively on Windows: use WSL 2 or the container image (see Supported platforms in docs/install.md)'
    : null
