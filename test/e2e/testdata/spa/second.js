export const title = `second view of ${BUILD}`;
