package api

func (s *Server) connectorColumns(r request) (answer, error) {
	c, err := s.found(r, notFound)
	if err != nil {
		return answer{}, err
	}

	doing(r.Context(), "listing the columns of connector %s", c.Name)
	columns, err := s.Lake.ListColumns(r.Context(), c)
	if err != nil {
		return answer{}, err
	}
	return ok(columns)
}
