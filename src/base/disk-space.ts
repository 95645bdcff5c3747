/** Caps the low-disk-space threshold, because a percentage of a large disk would be needlessly high. */
export const LOW_SPACE_BYTES_MAX = 20 * 1024 ** 3
