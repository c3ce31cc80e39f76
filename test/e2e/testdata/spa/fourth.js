export const title = `fourth view of ${BUILD}`;
