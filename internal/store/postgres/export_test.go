package postgres

import "varve/internal/store/db"

// DB returns the connections of s.
func (s *Store) DB() *db.DB { return s.db }
